"""Run the code of the gallery and save its pictures: ``python docs/drawing/make_gallery.py``.

The value of a block's last line is what its picture shows.
"""

import ast
import contextlib
import io
import re
import tempfile
from pathlib import Path

import matplotlib

matplotlib.use("agg")

import matplotlib.pyplot as plt
import numpy as np
from PIL import Image

from hyperspy_stereo.widgets.view3d import View3D

DOCS = Path(__file__).resolve().parents[1]
PART = re.compile(r"```python\n(.*?)```|\]\((pictures/gallery/\S+)\)", re.DOTALL)
DPI = 88
LARGEST = 145_000  # bytes; above it a palette is used


def shown(text: str, names: dict) -> object:
    """Run a block; the value of its last line if that is an expression."""
    body = ast.parse(text).body
    last = body.pop() if isinstance(body[-1], ast.Expr) else None
    exec(compile(ast.Module(body, []), "gallery.md", "exec"), names)
    return None if last is None else eval(ast.unparse(last), names)


def picture_of(value: object) -> Image.Image:
    """What a notebook shows of a value."""
    if isinstance(value, View3D):
        return Image.open(io.BytesIO(value._picture())).convert("RGB")
    figure = value if hasattr(value, "savefig") else np.ravel(value)[0].figure
    buffer = io.BytesIO()
    figure.savefig(buffer, dpi=DPI, bbox_inches="tight", pad_inches=0.06)
    return Image.open(buffer).convert("RGB")


def main() -> None:
    names: dict = {}
    value = None
    for code, image in PART.findall((DOCS / "gallery.md").read_text("utf-8")):
        if code:
            value = shown(code, names)
            continue
        picture = picture_of(value)
        picture.save(DOCS / image, optimize=True)
        if (DOCS / image).stat().st_size > LARGEST:
            # Rare colours are those of lines and axes: they have to be in the palette.
            palette = picture.quantize(256, Image.Quantize.MAXCOVERAGE, kmeans=2)
            picture.quantize(palette=palette).save(DOCS / image, optimize=True)
        plt.close("all")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        main()
