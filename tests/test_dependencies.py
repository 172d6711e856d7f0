"""The package asks for what it uses, and works with that: nothing else here can be imported."""

import ast
import json
import re
import subprocess
import sys
import tomllib
from functools import cache
from importlib import metadata
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).resolve().parents[1]
distributions = cache(metadata.packages_distributions)
# Stands for an environment that holds the requirements alone (.ci/fresh makes a real one).
WALL = """
import json, sys
from importlib.machinery import PathFinder
blocked = set(json.loads(sys.argv[1]))
class Wall(PathFinder):
    @classmethod
    def find_spec(cls, name, path=None, target=None):
        return None if name.partition(".")[0] in blocked else super().find_spec(name, path, target)
sys.meta_path[sys.meta_path.index(PathFinder)] = Wall
"""
DETECT = """
import numpy as np
from hyperspy_stereo import StereoPair
image = np.random.default_rng(0).normal(100, 5, (64, 64))
StereoPair.from_images(image, image, 5).detect_dislocations()
"""
PLOT = """
import tempfile
from hyperspy_stereo import DislocationNetwork
network = DislocationNetwork([[0, 0, 0], [30, 20, 40]], [0, 0], units="nm", image_shape=(64, 64))
view = network.plot()
view._repr_mimebundle_()
with tempfile.TemporaryDirectory() as folder:
    view.save_html(folder + "/network.html")
    network.save(folder + "/network.vtp")
print(type(view.figure).__module__)
"""


def asked_for(names: list[str]) -> set[str]:
    """Names of all distributions that come with these requirements."""
    found: dict[str, set[str]] = {}
    waiting = [Requirement(name) for name in names]
    while waiting:
        requirement = waiting.pop()
        name, extras = canonicalize_name(requirement.name), {"", *requirement.extras}
        new = extras - found.get(name, set())
        if not new:
            continue
        found.setdefault(name, set()).update(new)
        try:
            needed = metadata.requires(name) or []
        except metadata.PackageNotFoundError:
            continue  # for another system
        for needs in map(Requirement, needed):
            if needs.marker is None or any(needs.marker.evaluate({"extra": e}) for e in new):
                waiting.append(needs)
    return set(found)


def not_asked_for(names: list[str]) -> list[str]:
    """Modules of this environment that those requirements do not bring."""
    allowed = asked_for(names) | {"hyperspy-stereo"}
    places = distributions().items()
    return sorted(m for m, owners in places if not allowed & {*map(canonicalize_name, owners)})


@pytest.fixture(scope="module")
def project():
    return tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]


@pytest.fixture(scope="module")
def requirements(project):
    return project["dependencies"]


def statements(node: ast.AST):
    """Yield all statements below a node, but for those that only a type checker reads."""
    for child in ast.iter_child_nodes(node):
        for_types = isinstance(child, ast.If) and "TYPE_CHECKING" in ast.dump(child.test)
        if not isinstance(child, ast.expr) and not for_types:
            yield child
            yield from statements(child)


@cache
def imported(folder: str) -> set[str]:
    """What a folder's code imports, without the standard library and what is for types alone."""
    found = set()
    for path in (ROOT / folder).rglob("*.py"):
        for node in statements(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(node, ast.Import):
                found |= {alias.name.partition(".")[0] for alias in node.names}
            elif isinstance(node, ast.ImportFrom) and not node.level:
                found.add(node.module.partition(".")[0])
    return found - sys.stdlib_module_names - {"hyperspy_stereo"}


def names(requirements: list[str]) -> set[str]:
    return {canonicalize_name(Requirement(r).name) for r in requirements}


@pytest.mark.long
def test_what_is_imported_is_asked_for(project):
    extras = project["optional-dependencies"]
    optional = [each for name in ("cluster", "k3d", "lab") for each in extras[name]]
    allowed = names([*project["dependencies"], *optional])
    places = distributions()
    missing = {
        module
        for module in imported("hyperspy_stereo")
        if not allowed & {*map(canonicalize_name, places.get(module, []))}
    }
    assert not missing


@pytest.mark.slow
def test_what_is_asked_for_is_used_or_says_by_whom(requirements):
    places = distributions()
    used = {canonicalize_name(d) for m in imported("hyperspy_stereo") for d in places.get(m, [])}
    text = (ROOT / "pyproject.toml").read_text()
    explained = {re.match(r"[\w.-]+", r)[0] for r in re.findall(r'"(.+)", # \w', text)}
    assert not names(requirements) - used - {*map(canonicalize_name, explained)}


def test_lowest_versions_are_named(requirements):
    assert not [r for r in requirements if ">=" not in r]


def session(code: str, blocked: list[str]) -> subprocess.CompletedProcess:
    command = [sys.executable, "-c", WALL + code, json.dumps(blocked)]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)


@pytest.mark.slow
def test_lines_are_found_and_turned_with_the_requirements_alone(requirements):
    blocked = not_asked_for(requirements)
    assert "pytest" in blocked
    done = session(DETECT + PLOT, blocked)
    assert done.returncode == 0, done.stderr
    assert done.stdout.split()[-1].startswith("ipyvolume")


@pytest.mark.slow
@pytest.mark.parametrize("undeclared", ["ipython_genutils", "six"])
def test_what_ipyvolume_forgets_to_ask_for_is_named(requirements, undeclared):
    fewer = [r for r in requirements if Requirement(r).name != undeclared]
    done = session(PLOT, not_asked_for(fewer))
    assert done.returncode != 0
    assert f"No module named '{undeclared}'" in done.stderr
