"""Save and load the weights of a network as safetensors, with checks that say what is wrong."""

from __future__ import annotations

import hashlib
import itertools
import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hyperspy_stereo.files.kinds import TRAINING_CONFIG, FileKind
from hyperspy_stereo.files.writing import check_writable, replacing, write_file
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import RecordedWarning

if TYPE_CHECKING:
    import torch


#: Version of the pair of files, ``<name>.safetensors`` and ``<name>.json``. In version 2 they
#: contain an adapted network too, in version 3 their network needs a pretrained encoder, in
#: version 4 so does the adapted one, and in version 5 they name their kind of network. Weights get
#: the lowest version that describes them, which more releases read.
FORMAT = 5
ADAPTED, ENCODER, NETWORK = "adapted", "encoder", "network"  # their entries in the JSON
SUFFIX = ".safetensors"
FOLDER = Path(__file__).parent
NEEDED = {"name": str, "version": str, "kind": str, "architecture": dict}
STATED = {**NEEDED, "format": int, "size": int, "sha256": str, "tensors": dict}
PICKLES = {".pt", ".pth", ".pkl", ".pickle", ".ckpt", ".bin", ".joblib", ".npy"}
CONVERT = (
    "Load it where you trust it, and write its state dict with "
    "hyperspy_stereo.weights.save_weights(path, state, info)."
)


def _choose_format(state: Mapping[str, Any], info: Mapping[str, Any]) -> int:
    if NETWORK in info:
        return 5
    if ENCODER in info:
        return 4 if f"{ADAPTED}.inject.weight" in state else 3
    return 2 if ADAPTED in info else 1


def shipped(kind: str) -> list[str]:
    """Names of the weights of one kind that come with the package.

    Examples
    --------
    >>> shipped("no such kind")
    []
    """
    names = []
    for path in sorted(FOLDER.rglob(f"*{SUFFIX}")):
        try:
            info = json.loads(path.with_suffix(".json").read_text(encoding="utf-8"))
        except OSError, ValueError:  # not a weights file
            continue
        if isinstance(info, dict) and info.get("kind") == kind:
            names.append(path.stem)
    return names


def check_target(path: str | os.PathLike, kind: str) -> None:
    """Refuse a name under which weights of a `kind` cannot be saved, or would destroy a file."""
    path = Path(path)
    if path.suffix != SUFFIX:
        raise ValueError(f"path is {path.name!r}; it must end in {SUFFIX}.")
    sidecar = path.with_suffix(".json")

    def is_described(_: Path) -> bool:
        info = json.loads(sidecar.read_bytes())
        return info["kind"] == kind and "sha256" in info

    check_writable(sidecar, makes_folder=True)
    if TRAINING_CONFIG.is_in(sidecar):  # `save_weights` keeps it under another name
        check_writable(path)
        return
    weights = FileKind(f"weights of the kind {kind!r}", is_described)
    if sidecar.exists() and not weights.is_in(sidecar):
        raise ValueError(
            f"Weights are two files, {path.name} and {sidecar.name}. The second would replace "
            f"{sidecar}, which does not describe {weights.contents}: give the weights another name."
        )
    weights.check_target(path, makes_folder=True)


def _keep_configuration(path: Path) -> None:
    """Copy a training's configuration, which users often name like the weights that it makes."""
    names = (path.with_name(f"{path.stem}_config_{number}.json") for number in itertools.count(1))
    copy = next(name for name in names if not name.exists())
    write_file(copy, path.read_bytes())
    report_doubt(
        f"{path.name} was the configuration of a training, and the weights need that name for "
        f"their description. The configuration is now {copy}.",
        RecordedWarning,
    )


def save_weights(
    path: str | os.PathLike, state: Mapping[str, torch.Tensor], info: Mapping[str, Any]
) -> Path:
    """Write weights and what is known about them as two files, and return the first one's path.

    Parameters
    ----------
    path : path
        ``.../<name>.safetensors``; its folder is made if there is none.
    state : mapping of str to tensor
        ``network.state_dict()``.
    info : mapping
        What JSON can hold. Needed: `name` and `version` (text), `kind` ("detector", "scm", ...),
        `architecture` (arguments that build the network again). Usual: `calibration`, `metrics`,
        `config`, `command`. `format`, `size`, `sha256` and `tensors` are added.

    Raises
    ------
    ValueError
        If the name does not end in .safetensors, something needed is missing, the information is
        not plain data, a tensor is not finite, or either file would replace one of another kind.

    Examples
    --------
    >>> import tempfile, torch
    >>> info = {"name": "mine", "version": "1", "kind": "detector", "architecture": {}}
    >>> with tempfile.TemporaryDirectory() as folder:
    ...     save_weights(f"{folder}/mine.safetensors", {"a": torch.ones(3)}, info).name
    'mine.safetensors'
    """
    import torch
    from safetensors.torch import save

    path = Path(path)
    info = dict(info)
    missing = [k for k, t in NEEDED.items() if not isinstance(info.get(k), t)]
    if missing:
        raise ValueError(
            f"info lacks {_listed(missing)}: give name, version and kind as text and the "
            "network's arguments as the mapping architecture."
        )
    check_target(path, info["kind"])
    if not state or not all(isinstance(t, torch.Tensor) for t in state.values()):
        raise ValueError("state must map names to tensors: give network.state_dict().")
    tensors = {k: t.detach().cpu().contiguous().clone() for k, t in state.items()}
    _finite(tensors, path.name)
    blob = save(tensors)
    info |= {
        "format": _choose_format(tensors, info),
        "size": len(blob),
        "sha256": hashlib.sha256(blob).hexdigest(),
        "tensors": {k: list(t.shape) for k, t in tensors.items()},
    }
    try:
        text = json.dumps(info, indent=1, allow_nan=False) + "\n"
    except (TypeError, ValueError) as error:
        raise ValueError(f"info is not plain data that JSON can contain: {error}.") from error
    path.parent.mkdir(parents=True, exist_ok=True)
    if TRAINING_CONFIG.is_in(path.with_suffix(".json")):
        _keep_configuration(path.with_suffix(".json"))
    with replacing(path) as temporary:
        temporary.write_bytes(blob)
        temporary.with_suffix(".json").write_bytes(text.encode())
    return path


def load_weights(
    weights: str | os.PathLike, kind: str
) -> tuple[dict[str, torch.Tensor], dict[str, Any]]:
    """Read weights by the name of shipped ones or the path of a file.

    Parameters
    ----------
    weights : str or path
        A name from :func:`shipped`, or the path of a ``.safetensors`` file with its ``.json``
        next to it.
    kind : str
        What the network is for: "detector", "scm", ...

    Returns
    -------
    state : dict of str to tensor
        For :func:`restore`.
    info : dict
        What the JSON file says: name, version, architecture, sha256, calibration, metrics, ...

    Raises
    ------
    ValueError
        If there is no such file; it is not safetensors (a pickle, text); it is truncated or
        changed; its JSON is missing or incomplete; it is of another kind, or written by a newer
        version of this package; its tensors are not those its JSON lists, or not finite.
    TypeError
        If `weights` is neither text nor a path.

    Examples
    --------
    >>> state, info = load_weights("detector-lines-4", "detector")
    >>> info["version"]
    '4'
    """
    from safetensors import SafetensorError
    from safetensors.torch import load

    path = file_of(weights, kind)
    info = read_info(path, kind)
    size = path.stat().st_size
    if size != info["size"]:
        what = "truncated" if size < info["size"] else "not the one its JSON describes"
        raise ValueError(
            f"{path} is {what}: {size} bytes instead of {info['size']}. Copy or download both "
            "files again."
        )
    blob = path.read_bytes()
    if hashlib.sha256(blob).hexdigest() != info["sha256"]:
        raise ValueError(
            f"{path} is damaged or was changed: its SHA-256 is not the one in "
            f"{path.stem}.json. Copy or download both files again."
        )
    try:
        state = load(blob)
    except (SafetensorError, ValueError) as error:
        raise ValueError(f"{path} is not a safetensors file: {error}. {CONVERT}") from error
    found = {name: list(tensor.shape) for name, tensor in state.items()}
    if found != info["tensors"]:
        raise ValueError(
            f"{path} does not contain the tensors that {path.stem}.json lists: "
            f"{_difference(info['tensors'], found)}. Copy both files from one source."
        )
    _finite(state, path.name)
    return state, info


def read_info(weights: str | os.PathLike, kind: str) -> dict[str, Any]:
    """What the JSON next to the weights says, checked, without reading the tensors.

    Parameters and errors are those of :func:`load_weights`.
    """
    path = file_of(weights, kind)
    sidecar = path.with_suffix(".json")
    if not sidecar.is_file():
        raise ValueError(
            f"{sidecar.name} is missing next to {path}: it states kind, version, size and SHA-256, "
            "without which the weights are not used. Copy both files, or write them again with "
            "hyperspy_stereo.weights.save_weights(path, state, info)."
        )
    try:
        info = json.loads(sidecar.read_text(encoding="utf-8"))
    except (UnicodeDecodeError, json.JSONDecodeError) as error:
        raise ValueError(f"{sidecar} is not JSON: {error}. Copy it again.") from error
    # A newer format may name things differently, so its version is checked first.
    info = info if isinstance(info, dict) else {}
    written = info.get("format")
    if isinstance(written, int) and written > FORMAT:
        raise ValueError(
            f"{path} was written by a newer version of hyperspy_stereo (format {written}; this one "
            f"reads up to {FORMAT}): update hyperspy_stereo, or take older weights."
        )
    missing = [k for k, t in STATED.items() if not isinstance(info.get(k), t)]
    if missing:
        raise ValueError(
            f"{sidecar} lacks {_listed(missing)}: it does not belong to these weights. "
            "Copy both files again, or write them with hyperspy_stereo.weights.save_weights."
        )
    if info["kind"] != kind:
        raise ValueError(
            f"{path} contains weights of the kind {info['kind']!r}, but {kind!r} is needed. "
            f"{_shipped_text(kind)}"
        )
    return info


def restore(network: torch.nn.Module, state: Mapping[str, torch.Tensor], name: str) -> None:
    """Give a network its weights, in place, if names and shapes are exactly its own.

    Parameters
    ----------
    network : torch.nn.Module
        Built with the arguments ``info["architecture"]``.
    state : mapping of str to tensor
        From :func:`load_weights`.
    name : str
        What to call the weights in an error.

    Raises
    ------
    ValueError
        If a tensor is missing, unexpected or of another shape.

    Examples
    --------
    >>> import torch
    >>> restore(torch.nn.Linear(2, 1), {"weight": torch.ones(1, 2), "bias": torch.ones(1)}, "mine")
    """
    needed = {k: list(t.shape) for k, t in network.state_dict().items()}
    given = {k: list(t.shape) for k, t in state.items()}
    if needed != given:
        raise ValueError(
            f"The weights {name} do not fit the network {type(network).__name__}: "
            f"{_difference(needed, given)}. Use weights that were trained for this network, and "
            "state its arguments as architecture when they are saved."
        )
    network.load_state_dict(dict(state))


def build_network[Module: torch.nn.Module](
    kind: type[Module], state: Mapping[str, torch.Tensor], info: Mapping[str, Any]
) -> Module:
    """Return a network of the architecture that `info` gives, with the weights of a `state`."""
    try:
        network = kind(**info["architecture"])
    except TypeError as error:
        raise ValueError(
            f"{info['name']}.json gives the architecture {info['architecture']}, which is none of "
            f"{kind.__name__} ({error}): save the weights with network.architecture."
        ) from error
    restore(network, state, info["name"])
    return network


def file_of(weights: str | os.PathLike, kind: str) -> Path:
    """The file that a name or a path means; errors as those of :func:`load_weights`."""
    if not isinstance(weights, str | os.PathLike):
        raise TypeError(
            f"weights is {weights!r}; give the name of shipped weights or the path of a "
            f"{SUFFIX} file."
        )
    path = Path(weights)
    if path.name == os.fspath(weights) and path.suffix == "":
        named = [file for file in FOLDER.rglob(f"*{SUFFIX}") if file.stem == path.name]
        if not named:
            raise ValueError(
                f"There are no weights named {weights!r} of the kind {kind!r}. "
                f"{_shipped_text(kind)}"
            )
        return named[0]
    start = b""
    if path.is_file():
        with path.open("rb") as file:
            start = file.read(9)
    # A pickle is bare or in torch's zip. safetensors begins with 8 bytes, the length of its
    # header, and the header with a brace.
    bare = start[:1] == b"\x80" and start[8:] != b"{"
    if path.suffix.lower() in PICKLES or bare or start[:4] == b"PK\x03\x04":
        raise ValueError(
            f"{path} looks like a pickle, which can run any code when it is opened, and is not "
            f"read. {CONVERT}"
        )
    if not path.is_file():
        raise ValueError(f"There is no file {path}. {_shipped_text(kind)}")
    if path.suffix != SUFFIX:
        raise ValueError(f"{path} does not end in {SUFFIX} and is not read. {CONVERT}")
    return path


def stamp_of(path: Path) -> tuple[int, ...]:
    """Numbers that change when weights or their JSON are rewritten, to key a cache with."""
    files = [file.stat() for file in (path, path.with_suffix(".json")) if file.exists()]
    return tuple(number for file in files for number in (file.st_mtime_ns, file.st_size))


def _shipped_text(kind: str) -> str:
    names = shipped(kind)
    if not names:
        return f"None of this kind are shipped; give the path of a {SUFFIX} file."
    return f"Shipped are {_listed(names)}; or give the path of a {SUFFIX} file."


def _finite(state: Mapping[str, torch.Tensor], name: str) -> None:
    bad = [k for k, t in state.items() if t.is_floating_point() and not bool(t.isfinite().all())]
    if bad:
        raise ValueError(
            f"{name}: {_listed(bad)} contain NaN or infinite values, so training diverged: go back "
            "to an earlier checkpoint."
        )


def _difference(needed: Mapping[str, list], given: Mapping[str, list]) -> str:
    """What is missing, unexpected or of another shape, in words."""
    parts = []
    missing, extra = sorted(needed.keys() - given.keys()), sorted(given.keys() - needed.keys())
    if missing:
        parts.append(f"{_listed(missing)} missing")
    if extra:
        parts.append(f"{_listed(extra)} unknown")
    parts += [
        f"{k} has the shape {given[k]} instead of {needed[k]}"
        for k in sorted(needed.keys() & given.keys())
        if needed[k] != given[k]
    ][:3]
    return "; ".join(parts)


def _listed(names: list[str]) -> str:
    shown = ", ".join(names[:4])
    return shown if len(names) <= 4 else f"{shown} and {len(names) - 4} more"
