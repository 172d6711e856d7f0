"""Makes the package's description from the README; all else is in pyproject.toml.

Relative links lead nowhere outside a checkout. With REPOSITORY_FILES_URL, the public address of the
repository's raw files, they become absolute. Without it, the pictures are embedded.
"""

import base64
import os
import re
from pathlib import Path

from setuptools import setup

ROOT = Path(__file__).parent
RELATIVE_LINK = re.compile(r"(?P<picture>!?)\[(?P<text>[^]]+)\]\((?P<path>docs/[^)]+)\)")


def resolve_link(link: re.Match[str]) -> str:
    """Return a link or a picture of the README in a form that needs no checkout."""
    text, path = link["text"], link["path"]
    if address := os.environ.get("REPOSITORY_FILES_URL"):
        return f"{link['picture']}[{text}]({address.rstrip('/')}/{path})"
    if link["picture"] and (ROOT / path).is_file():
        encoded = base64.b64encode((ROOT / path).read_bytes()).decode("ascii")
        return f"![{text}](data:image/png;base64,{encoded})"
    return text


setup(
    long_description=RELATIVE_LINK.sub(resolve_link, (ROOT / "README.md").read_text("utf-8")),
    long_description_content_type="text/markdown",
)
