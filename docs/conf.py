"""Sphinx configuration; everything builds offline, and is read offline."""

import os
import re
import sys
from pathlib import Path

import mathjax
from docutils import nodes
from sphinx import addnodes

from hyperspy_stereo import __version__

sys.path.insert(0, str(Path(__file__).parent))

from generated_tables import insert_tables

project = "hyperspy_stereo"
author = "The hyperspy_stereo developers"
copyright = f"2026–2027, {author}"
release = version = __version__

extensions = [
    "myst_nb",
    "numpydoc",
    "sphinx.ext.autodoc",
    "sphinx.ext.autosummary",
    "sphinx.ext.mathjax",
    "sphinx.ext.viewcode",
]
source_suffix = {".rst": "restructuredtext", ".md": "myst-nb", ".ipynb": "myst-nb"}
exclude_patterns = ["_build", "jupyter_execute"]
myst_enable_extensions = ["colon_fence", "deflist", "dollarmath"]
myst_heading_anchors = 3
# Stored notebooks have pictures only. `make docs` runs them for their live views, by
# -D nb_execution_mode=force.
nb_execution_mode = "off"
nb_execution_in_temp = True
nb_execution_timeout = 600
nb_execution_raise_on_error = True
os.environ.pop("MPLBACKEND", None)  # their kernels then show figures inline

autosummary_generate = True
autodoc_typehints = "none"
# Signals inherit hundreds of methods; pages show what this package adds.
numpydoc_show_class_members = False
numpydoc_xref_param_type = False
autodoc_default_options = {"members": True, "show-inheritance": True}

html_theme = "pydata_sphinx_theme"
html_title = "hyperspy_stereo"
html_theme_options = {"navbar_center": [], "navbar_end": ["theme-switcher"], "show_toc_level": 2}
html_sidebars = {"**": ["all-pages.html"]}
templates_path = ["_templates"]
# Formulas are drawn by one file that lies beside the pages, with its letters in it.
html_static_path = [
    str(Path(mathjax.__file__).parent / "static/mathjax/es5/tex-svg-full.js"),
    "wide.css",
]
mathjax_path = "tex-svg-full.js"
html_css_files = ["wide.css"]
# Widgets need a running kernel: pages show their lasting copy or their picture instead.
nb_mime_priority_overrides = [("html", "application/vnd.jupyter.widget-view+json", None)]


def drop_widget_scripts(app, env):
    """Leave out the state of widgets, and the scripts that would be fetched to draw them."""
    for notebook in env.nb_metadata.values():
        notebook.pop("js_files", None)


def caption_pictures(app, doctree):
    """Show the description of a picture that stands alone as its caption."""
    for image in list(doctree.findall(nodes.image)):
        paragraph = image.parent
        if isinstance(paragraph, nodes.paragraph) and len(paragraph) == 1 and image.get("alt"):
            caption = nodes.caption(text=f"{image['alt']}.")
            figure = nodes.figure("", image, caption)
            doctree.set_id(figure)
            paragraph.replace_self(figure)


def generate_tables(app, docname, source):
    """Fill in the tables that are written from the code."""
    source[0] = insert_tables(source[0])


def link_tutorials(app, docname, source):
    """Adapt the links of a tutorial, which are written for its place in the checkout."""
    if docname.startswith("notebooks/"):
        text = source[0].replace("](../docs/", "](../")
        source[0] = re.sub(r"\]\((\w+)\.ipynb\)", r"](\1)", text)


def describe_page(env, page, current_page):
    """Return the name and title of a page, and its subpages if the reader is among them."""
    subpages = [name for name in env.toctree_includes.get(page, []) if not name.startswith("api/")]
    if current_page not in (page, *subpages):
        subpages = []
    return page, env.titles[page].astext(), [(name, env.titles[name].astext()) for name in subpages]


def list_pages(app, pagename, templatename, context, doctree):
    """Give the sidebar its pages; Sphinx would walk the entries of the whole API for each page."""
    parts = app.env.tocs[app.config.root_doc].findall(addnodes.toctree)
    context["parts_of_manual"] = [
        (part["caption"], [describe_page(app.env, page, pagename) for page in part["includefiles"]])
        for part in parts
    ]


def setup(app):
    app.connect("html-page-context", list_pages, priority=400)  # before the theme's own
    app.connect("source-read", generate_tables)
    app.connect("source-read", link_tutorials)
    app.connect("doctree-read", caption_pictures)
    app.connect("env-updated", drop_widget_scripts)
