"""Store notebooks with their text and small pictures, without embedded pages or widget state.

python docs/store_notebooks.py [--execute] NOTEBOOK ...
"""

import argparse
import base64
import io
import os
import re
import tempfile
from itertools import pairwise
from pathlib import Path

import nbformat
from nbclient import NotebookClient
from PIL import Image

WIDGET = "application/vnd.jupyter.widget-view+json"
COPY_OF_A_WIDGET = "stereo-copy"  # the class of the page that stands in for a live view
WARNING_WITH_SOURCE = re.compile(r"(?:\S+\.py:\d+: )?(\w*Warning: .*\n)(?:  \S.*\n)?")
PICTURE = re.compile(r'<img [^>]*src="data:image/png;base64,([^"]+)"[^>]*>')
MAX_PNG_BYTES = 24_000
OVERWRITTEN = re.compile(r"[^\n]*\r(?!\n)")  # earlier states of a progress bar or a clock
MAX_SIZE_PX = (960, 560)
MAX_PORTRAIT_SIZE_PX = (560, 960)
JPEG_QUALITY = 60
CELL_TIMEOUT_S = 600


def execute(notebook: nbformat.NotebookNode) -> None:
    """Run the cells in an empty folder, except those with the tag "skip-execution"."""
    os.environ.pop("MPLBACKEND", None)  # the kernel then shows figures inline
    with tempfile.TemporaryDirectory() as folder:
        resources = {"metadata": {"path": folder}}
        NotebookClient(
            notebook, timeout=CELL_TIMEOUT_S, resources=resources, coalesce_streams=True
        ).execute()


def compress_picture(output: nbformat.NotebookNode) -> None:
    """Reduce the PNG of an output to 256 colours, or to a small JPEG if it is large."""
    if "image/png" not in output.data:
        return
    png = base64.b64decode(output.data["image/png"])
    transparent = Image.open(io.BytesIO(png)).convert("RGBA")
    white = Image.new("RGBA", transparent.size, "white")
    picture = Image.alpha_composite(white, transparent).convert("RGB")
    compressed = io.BytesIO()
    if len(png) <= MAX_PNG_BYTES:
        picture.quantize().save(compressed, "PNG", optimize=True)
        output.data["image/png"] = base64.b64encode(compressed.getvalue()).decode("ascii")
        return
    max_size = MAX_PORTRAIT_SIZE_PX if picture.height > picture.width else MAX_SIZE_PX
    picture.thumbnail(max_size, Image.Resampling.LANCZOS)
    picture.save(compressed, "JPEG", quality=JPEG_QUALITY, optimize=True, progressive=True)
    del output.data["image/png"]
    output.metadata.pop("image/png", None)
    output.data["image/jpeg"] = base64.b64encode(compressed.getvalue()).decode("ascii")


def is_embedded_page(output: nbformat.NotebookNode) -> bool:
    """Tell whether an output is the copy of a live view; the next output has its picture."""
    return COPY_OF_A_WIDGET in output.get("data", {}).get("text/html", "")


def is_progress_widget(output: nbformat.NotebookNode) -> bool:
    """Tell whether an output is a live progress bar, of which only the empty state is stored."""
    return output.get("data", {}).get("text/plain", "").lstrip().startswith("0%|")


def keep_pictures_of_editors(outputs: list[nbformat.NotebookNode]) -> None:
    """Give a live view without a picture that of its copy, which is the output before it."""
    for copy, view in pairwise(outputs):
        if is_embedded_page(copy) and (picture := PICTURE.search(copy.data["text/html"])):
            view.data.setdefault("image/png", picture[1])


def split_cards(outputs: list[nbformat.NotebookNode]) -> list[nbformat.NotebookNode]:
    """Return the outputs with the picture of each summary as an output of its own, before it."""
    split = []
    for output in outputs:
        html = output.get("data", {}).get("text/html", "")
        if picture := PICTURE.search(html):
            split.append(nbformat.v4.new_output("display_data", {"image/png": picture[1]}))
            output.data["text/html"] = PICTURE.sub("", html, count=1)
        split.append(output)
    return split


def lighten(notebook: nbformat.NotebookNode) -> None:
    """Remove embedded pages, widgets, times and paths of this run, and compress the pictures."""
    notebook.metadata.pop("widgets", None)
    for cell in notebook.cells:
        cell.metadata.pop("execution", None)
        if cell.cell_type != "code":
            continue
        keep_pictures_of_editors(cell.outputs)
        cell.outputs = [output for output in cell.outputs if not is_embedded_page(output)]
        cell.outputs = [output for output in cell.outputs if not is_progress_widget(output)]
        cell.outputs = split_cards(cell.outputs)
        for output in cell.outputs:
            if output.get("name") == "stderr":
                output.text = WARNING_WITH_SOURCE.sub(r"\1", output.text)
            if "text" in output:
                output.text = OVERWRITTEN.sub("", output.text)
            if "data" in output:
                output.data.pop(WIDGET, None)
                compress_picture(output)
        cell.outputs = [output for output in cell.outputs if output.get("text") != ""]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("notebooks", nargs="+", type=Path)
    parser.add_argument("--execute", action="store_true", help="run them first")
    options = parser.parse_args()
    for path in options.notebooks:
        notebook = nbformat.read(path, as_version=4)
        if options.execute:
            execute(notebook)
        lighten(notebook)
        nbformat.write(notebook, path)


if __name__ == "__main__":
    main()
