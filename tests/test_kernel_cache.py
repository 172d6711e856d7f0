"""A full or damaged cache of compiled code stops no job, and an empty one is filled beforehand."""

import errno
import subprocess
import sys
from pathlib import Path

import numba
import pytest

from hyperspy_stereo.runtime import kernel_cache
from hyperspy_stereo.runtime.compiled import compiled


def double(number):
    return 2 * number


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.setattr(numba.config, "CACHE_DIR", str(tmp_path))
    return tmp_path


@pytest.mark.parametrize("ending", ["nbi", "nbc"])
def test_a_damaged_cache_is_written_anew(folder, ending):
    assert compiled()(double)(2) == 4
    (file,) = folder.rglob(f"*.{ending}")
    file.write_bytes(file.read_bytes()[:40])
    assert compiled()(double)(3) == 6
    again = compiled()(double)
    assert again(4) == 8 and sum(again.stats.cache_hits.values()) == 1


def test_a_full_cache_only_warns(folder, monkeypatch):
    def refuse(*_):
        raise OSError(errno.ENOSPC, "No space left for this test")

    kernel = compiled()(double)
    monkeypatch.setattr(kernel._cache._cache_file, "save", refuse)
    with pytest.warns(RuntimeWarning, match="NUMBA_CACHE_DIR"):
        assert kernel(2) == 4


def test_old_code_is_not_run_after_a_failed_save(folder, monkeypatch):
    def refuse(*_):
        raise OSError(errno.ENOSPC, "No space left for new code")

    def reopen_after_a_change():
        kernel = compiled()(double)
        kernel._cache._cache_file._source_stamp = "changed"
        return kernel

    compiled()(double)(1)
    changed = reopen_after_a_change()
    monkeypatch.setattr(changed._cache._cache_file, "_save_data", refuse)
    with pytest.warns(RuntimeWarning, match="new code"):
        changed(1)
    later = reopen_after_a_change()
    assert later(1) == 2 and not later.stats.cache_hits


@pytest.mark.parametrize(("switch", "program"), [("0", sys.executable), ("1", "Microscope.exe")])
def test_no_process_starts_against_the_switch_or_in_an_embedded_python(
    folder, monkeypatch, switch, program
):
    monkeypatch.setenv(kernel_cache.PRECOMPILE, switch)
    monkeypatch.setattr(sys, "executable", program)
    monkeypatch.setattr("dask.system.CPU_COUNT", 2)
    monkeypatch.setattr(kernel_cache, "_compilers", [])
    monkeypatch.setattr(subprocess, "Popen", lambda *_, **__: pytest.fail("A process started."))
    kernel_cache.fill_in_background("filler", compiled()(double))
    assert kernel_cache._compilers == []


def test_an_empty_cache_is_filled_by_another_process(folder, monkeypatch):
    (folder / "filler.py").write_text(f"open({str(folder / 'has_run')!r}, 'w').close()")
    monkeypatch.setenv("PYTHONPATH", str(folder))
    monkeypatch.setattr("dask.system.CPU_COUNT", 2)
    monkeypatch.setattr(kernel_cache, "_compilers", [])
    kernel = compiled()(double)
    kernel_cache.fill_in_background("filler", kernel)
    kernel_cache._wait_for_compilers()
    (folder / "has_run").unlink()
    kernel(1)
    kernel_cache.fill_in_background("filler", kernel)
    assert kernel_cache._compilers == []

    (index,) = folder.rglob("*.nbi")
    index.write_bytes(b"")
    kernel_cache.fill_in_background("filler", compiled()(double))
    kernel_cache._wait_for_compilers()
    assert (folder / "has_run").exists()


@pytest.mark.slow
def test_the_first_kernels_are_those_that_a_scan_needs():
    from hyperspy_stereo.datasets.demo_scan import load_demo_scan
    from hyperspy_stereo.engines.light_field.first_kernels import SIGNATURES

    scan = load_demo_scan(seed=132)[0].calibrate_disc().calibrate_kikuchi()
    scan.reconstruct(defocus_sign=1)
    assert [kernel for kernel, signature in SIGNATURES if signature not in kernel.signatures] == []
    module = "hyperspy_stereo.engines.light_field.first_kernels"
    check = f"import sys, {module}; print('orix' in sys.modules)"
    root = Path(kernel_cache.__file__).parents[1]
    assert subprocess.check_output([sys.executable, "-c", check], cwd=root).strip() == b"False"
