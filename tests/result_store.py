"""One store of results for all processes of a run of the tests.

Many tests calibrate, read or fit the same few scans and images. The costly pure functions below
therefore run once for the same arguments, and later calls get a copy of the result.
"""

import hashlib
import io
import os
import pickle
import sys
import time
import uuid
import warnings
from contextlib import contextmanager, suppress
from dataclasses import fields, is_dataclass
from functools import wraps
from pathlib import Path
from types import ModuleType

import numpy as np

from hyperspy_stereo.runtime.doubts import watch_doubts

PACKAGE = "hyperspy_stereo"
SHIPPED_WEIGHTS = Path(__file__).parents[1] / PACKAGE / "weights"
STORED_FUNCTIONS = (
    "columns.dark_field.finder.find_by_fit",
    "columns.scattering.cross_sections",
    "datasets.demo_scan._draw_counts",
    "engines.light_field.reconstruction.lines_from_cores",
    "engines.light_field.volume.find_cores",
    "lines.detection.area.lettering.find_lettering",
    "lines.detection.finding.find_lines",
    "lines.detection.finding.find_clutter",
    "lines.fit.refine.refine_lines",
    "lines.matching.match.match_views",
    "engines.multiview.notes.indexings.find_indexings",
    "engines.multiview.posing.axis.fit_holder_axis",
    "engines.multiview.posing.placing.place_views",
    "engines.multiview.reconstruction.detect_series",
    "engines.multiview.specimen.survey.read_views",
    "engines.multiview.tracing.search.trace_lines",
    "engines.multiview.validation.predict_folds",
    "engines.refinement.result.refine_lines",
    "registration.pair.align_tilted",
    "scan.bands.in_pattern.find_bands",
    "scan.bands.over_scan.local_band",
    "scan.descan.fit_moving_disc",
    "scan.indexing.bending.measure_bending",
    "scan.indexing.solution.fit_starts",
    "scan.indexing.solution.index_pattern",
    "scan.indexing.solution.search_orientations",
    "scan.kikuchi.kikuchi_azimuth",
    "scan.refocusing.flip.measure_flip",
    "scan.rotation.scan_rotation",
    "scan.slit.clearest_slit",
    "simulation.geometric.scan.simulate_scan",
    "simulation.imaging.scan_stack.scan_stack",
    "simulation.imaging.stereo_views.stereo_views",
    "simulation.imaging.stereo_views.tilt_views",
)
# No stored function calls into these folders, so that a patch there cannot change its result.
UPPER_FOLDERS = ("command", "demo", "plotting", "series", "signals", "training", "widgets")
MIN_STORED_SECONDS = 0.05
PICKLING_ERRORS = (pickle.PicklingError, AttributeError, TypeError, ValueError, RecursionError)


def find_run_folder(tmp_path_factory) -> Path:
    """Return the folder that all processes of this run share; .ci/run gives one to all stages."""
    if folder := os.environ.get("TEST_RUN_FOLDER"):
        return Path(folder)
    folder = tmp_path_factory.getbasetemp()
    return folder.parent if "PYTEST_XDIST_WORKER" in os.environ else folder


@contextmanager
def spy_on_warnings():
    """List the category of every warning of a block, whichever filter then treats it."""
    categories = []

    class Spy(type):
        def __subclasscheck__(cls, category):
            categories.append(category)
            return False

    entry = ("ignore", None, Spy("Unmatched", (Warning,), {}), None, 0)
    filters = warnings.filters
    filters.insert(0, entry)
    warnings._filters_mutated()  # or a warning that was shown once would skip the filters
    try:
        yield categories
    finally:
        with suppress(ValueError):
            filters.remove(entry)


class ResultStore:
    """Results of pure functions, as files in a folder that several processes may share."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.folder.mkdir(parents=True, exist_ok=True)
        self.patches: set[object] = set()  # all functions run while there is any
        self._unwrapped = set(STORED_FUNCTIONS)

    def wrap_imported_functions(self) -> None:
        """Replace the stored functions that have been imported so far, under all their names."""
        wrappers = {}
        for name in sorted(self._unwrapped):
            module_name, _, function_name = f"{PACKAGE}.{name}".rpartition(".")
            if function := getattr(sys.modules.get(module_name), function_name, None):
                wrappers[id(function)] = self.wrap(function, name)
                self._unwrapped.remove(name)
        if not wrappers:
            return
        for module_name, module in list(sys.modules.items()):
            if module_name.startswith((PACKAGE, "benchmarks", "tests")):
                for label, value in list(vars(module).items()):
                    if id(value) in wrappers:
                        setattr(module, label, wrappers[id(value)])

    def wrap(self, function, name: str):
        """Return a function that takes its result from the store where that is safe."""
        folder = name.removeprefix("engines.").partition(".")[0]
        own_tests = f"tests/{folder}/"

        @wraps(function)
        def stored(*args, **kwargs):
            is_tested = os.environ.get("PYTEST_CURRENT_TEST", "").startswith(own_tests)
            if is_tested or self.patches:
                return function(*args, **kwargs)
            return self._load_or_call(function, name, args, kwargs)

        return stored

    def note_patch(self, patch: object, target: object) -> None:
        """Switch the store off for a patch of an object, or of a dotted name, that may matter."""
        if isinstance(target, ModuleType):
            target = target.__name__
        name = target if isinstance(target, str) else str(getattr(target, "__module__", ""))
        folder = name.removeprefix(f"{PACKAGE}.").partition(".")[0]
        if folder not in ("hyperspy", PACKAGE, *UPPER_FOLDERS):
            self.patches.add(patch)

    def _load_or_call(self, function, name, args, kwargs):
        call = Arguments(args, kwargs)
        if call.digest is None:
            return function(*args, **kwargs)

        path = self.folder / f"{name}-{call.digest}.pickle"
        if path.exists():
            seconds, result = call.loads(path.read_bytes())
            with (self.folder / "saved_seconds.txt").open("a") as file:
                file.write(f"{seconds:.2f} {name}\n")
            return result

        start = time.process_time()
        with watch_doubts() as doubts, spy_on_warnings() as categories:
            result = function(*args, **kwargs)
        seconds = time.process_time() - start
        if seconds < MIN_STORED_SECONDS or doubts or categories:
            return result
        if Arguments(args, kwargs).digest == call.digest:  # it has not changed them
            unfinished = path.with_name(uuid.uuid4().hex)
            with suppress(OSError, *PICKLING_ERRORS):
                unfinished.write_bytes(call.dumps((seconds, result)))
                unfinished.replace(path)
        return result


class Arguments(pickle.Pickler):
    """The digest of a call's arguments, which is None if they are more than values in memory.

    A result that contains some of the arguments is stored with references to them, and so contains
    those of the later call when it is loaded.
    """

    def __init__(self, args: tuple, kwargs: dict) -> None:
        stream = io.BytesIO()
        self._hash = hashlib.sha1()
        self._objects: list[object] = []
        super().__init__(stream)
        self.fast = True  # equal values count alike, whether or not they are one object
        try:
            self.dump((args, kwargs))
        except PICKLING_ERRORS:
            self.digest = None
        else:
            self._hash.update(stream.getvalue())
            self.digest = self._hash.hexdigest()

    def reducer_override(self, value):
        library = type(value).__module__.partition(".")[0]
        is_file = isinstance(value, os.PathLike) and SHIPPED_WEIGHTS not in Path(value).parents
        if is_file or library == "dask" or isinstance(value, np.memmap):
            raise TypeError("Files and lazy arrays may change.")
        self._objects.append(value)
        if library == "torch" and hasattr(value, "numpy"):
            return tuple, ([value.detach().numpy()],)
        if isinstance(value, np.ndarray) and not value.dtype.hasobject:
            self._hash.update(value.ravel().view(np.uint8))
            return tuple, ([value.dtype.str, value.shape],)
        if library == PACKAGE and is_dataclass(value) and value.__dataclass_params__.frozen:
            # Without its cached properties.
            return type(value), tuple(getattr(value, field.name) for field in fields(value))
        return NotImplemented

    def dumps(self, result: object) -> bytes:
        numbers = {id(value): number for number, value in enumerate(self._objects)}
        stream = io.BytesIO()
        pickler = pickle.Pickler(stream)
        pickler.persistent_id = lambda value: numbers.get(id(value))
        pickler.dump(result)
        return stream.getvalue()

    def loads(self, content: bytes):
        unpickler = pickle.Unpickler(io.BytesIO(content))
        unpickler.persistent_load = self._objects.__getitem__
        return unpickler.load()
