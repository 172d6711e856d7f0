"""The committed configurations, by their names."""

from pathlib import Path

from benchmarks.training.config import read_config

CONFIGS = Path(__file__).with_name("configs")


def load_config[T](path: str | Path, kind: type[T]) -> T:
    """Read the dataclass `kind` from a JSON file, or from a committed one such as "detector"."""
    committed = {file.stem: file for file in CONFIGS.glob("*.json")}
    file = Path(path) if Path(path).exists() else committed.get(str(path), Path(path))
    if not file.is_file() and file.name == "config.json":
        raise ValueError(
            f"there is no training in {file.parent}: give the folder that a training wrote to, its "
            "--out."
        )
    if not file.is_file():
        known = ", ".join(sorted(committed))
        raise ValueError(f"there is no configuration {path}: give a JSON file, or one of {known}.")
    return read_config(file, kind)
