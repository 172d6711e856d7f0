"""The steps from a pair to lines as a panel of widgets."""

from __future__ import annotations

import re
from html import escape
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets
import numpy as np

from hyperspy_stereo.crystal.burgers import g_dot_b_table
from hyperspy_stereo.crystal.own import crystal_from_lattice
from hyperspy_stereo.crystal.structure import PRESETS
from hyperspy_stereo.crystal.structure import crystal as look_up
from hyperspy_stereo.plotting.style import png_of
from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.runtime.provenance import is_from_light_field
from hyperspy_stereo.signals.light_field import LightField
from hyperspy_stereo.signals.steps.showing.display import displayed_views, pixel_scale
from hyperspy_stereo.widgets.cell_output import LastingPanel, in_red
from hyperspy_stereo.widgets.reconstruction_pictures import (
    aligned_figure,
    crystal_page,
    detected_figure,
    matched_figure,
    traced_figure,
)
from hyperspy_stereo.widgets.reconstruction_steps import CHOICES, STEPS, Knobs, ReconstructionSteps

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.stereo_pair import StereoPair


# Title of each step, and the message shown while it runs.
FOR_SCANS = (
    "This panel is made for pairs. To check, correct and refine the lines of a scan, call "
    "<code>s.inspect(lines)</code>."
)
PAGES = {
    "align": ("1 Align", "registering the views"),
    "detect": ("2 Detect", "looking for lines in every view"),
    "match": ("3 Match", "matching the lines of the views"),
    "view": ("4 Lines in 3D", "drawing the lines"),
    "crystal": ("5 Crystal", "fitting directions and planes"),
}
WIDE = {"width": "272px"}
# Fields that hold a knob as it is, and numeric ones that may be left empty; "low" and "high" are
# the ends of the disparity range.
CHOSEN = ("align", "method", "augment", "polarity", "sensitivity", "min_confidence", "refine")
TYPED = ("tilt_axis", "threshold", "low", "high", "min_length", "foil_thickness")
# Choices in the list of crystals that need more fields, and those fields.
OWN = {"file": ("cif",), "lattice": ("edges", "angles", "group")}


def indices_of(text: str, name: str) -> tuple[int, ...] | None:
    """Read indices as people write them: "1 -1 0", "[1-10]", "1,1,-2,0"."""
    bare = text.strip().strip("[]()<>{}").strip().replace("−", "-")
    if not bare:
        return None
    parts = re.split(r"[\s,;]+", bare)
    try:
        indices = tuple(int(part) for part in parts if len(parts) > 1)
        indices = indices or tuple(int(part) for part in re.findall(r"-?\d|.", bare))
    except ValueError:
        indices = ()
    if len(indices) not in (3, 4):
        raise ValueError(
            f"{name}: {text!r} is not three (or, for a hexagonal crystal, four) whole numbers; "
            'write them as "1 -1 0".'
        )
    return indices


def numbers_of(text: str, name: str) -> tuple[float, ...] | None:
    """Read three numbers, such as "0.295 0.295 0.468"; None for an empty text."""
    try:
        numbers = tuple(float(part) for part in re.split(r"[\s,;]+", text.strip()) if part)
    except ValueError:
        numbers = (np.nan,)
    if len(numbers) not in (0, 3):
        raise ValueError(f'{name}: {text!r} is not three numbers, as in "0.295 0.295 0.468".')
    return numbers or None


def number_of(text: str, name: str) -> float | None:
    """A typed number; None where nothing was typed."""
    try:
        return float(text.replace(",", ".")) if text.strip() else None
    except ValueError:
        raise ValueError(
            f"{name}: {text!r} is not a number; leave it empty for the default."
        ) from None


def written(value: Any) -> str:
    """Numbers as one would type them, and as they are read again: 2, not 2.0."""
    numbers = () if value is None else np.atleast_1d(value)
    return " ".join(repr(float(number)).removesuffix(".0") for number in numbers)


def knob_fields(units: str, can_align: bool) -> dict[str, dict[str, Any]]:
    """The fields of each step, by name."""

    def text(label: str, hint: str = "automatic") -> widgets.Text:
        return widgets.Text(description=label, placeholder=hint, continuous_update=False)

    def choice(label: str, *options: Any) -> widgets.Dropdown:
        return widgets.Dropdown(description=label, options=options)

    ways = (("automatic", "auto"), ("fit to all views", "joint"), ("as matched", None))
    return {
        "align": {
            "align": widgets.Checkbox(description="register", disabled=not can_align),
            "tilt_axis": text("tilt axis (°)"),
        },
        "detect": {
            "method": choice("method", *CHOICES["method"]),
            "augment": widgets.Checkbox(description="more passes"),
            "polarity": choice("lines are", *CHOICES["polarity"]),
            "sensitivity": widgets.FloatSlider(1.0, min=0.3, max=3.0, description="sensitivity"),
        },
        "match": {
            "threshold": text("threshold"),
            "low": text("disparity from (px)"),
            "high": text("to (px)"),
            "min_confidence": widgets.FloatSlider(max=1, step=0.05, description="confidence above"),
            "min_length": text(f"length above ({units})"),
            "refine": choice("depths", *ways),
        },
        "view": {"foil_thickness": text(f"thickness ({units})")},
        "crystal": {
            "crystal": choice("crystal"),
            "cif": text("file", "such as Ti.cif"),
            "edges": text("a, b, c (nm)", ".295 .295 .468"),
            "angles": text("α, β, γ (°)", "90 90 120"),
            "group": text("space group", "194 or P63/mmc"),
            "zone_axis": text("zone axis", "such as 1 1 0"),
            "g": text("g", "such as 0 0 2"),
            "azimuth": widgets.FloatText(description="azimuth of g (°)"),
            "tilt_x": widgets.FloatText(description="tilt about x (°)"),
            "tilt_y": widgets.FloatText(description="tilt about y (°)"),
        },
    }


def write_fields(fields: dict[str, Any], knobs: Knobs) -> None:
    """Put the knobs into the fields."""

    values = {name: getattr(knobs, name) for name in CHOSEN}
    values |= {name: written(getattr(knobs, name, None)) for name in TYPED}
    values["low"], values["high"] = map(written, knobs.disparity_range or (None, None))

    crystal, own = knobs.crystal, None
    options = [("not known", None), *((p.name, p.name) for p in PRESETS.values())]
    options += [("a .cif file", "file"), ("by its lattice", "lattice")]
    if str(crystal).casefold().endswith(".cif"):
        values |= {"crystal": "file", "cif": str(crystal)}
    elif getattr(crystal, "sites", None) == ():  # known by its lattice alone
        own = crystal
        values |= {"crystal": "lattice", "cif": ""}
    else:
        name = None if crystal is None else look_up(crystal).name
        if crystal is not None and not isinstance(crystal, str):
            options.append((str(name), crystal))
            name = crystal
        values |= {"crystal": name, "cif": ""}
    fields["crystal"].options = options
    values |= {
        "edges": written(own and own.lattice[:3]),
        "angles": written(own and own.lattice[3:]),
        "group": str(own.space_group) if own else "",
        "zone_axis": written(knobs.zone_axis),
        "g": written(knobs.g),
        "azimuth": knobs.azimuth,
        "tilt_x": knobs.tilt[0],
        "tilt_y": knobs.tilt[1],
    }
    for name, value in values.items():
        fields[name].value = value


def read_fields(fields: dict[str, Any]) -> dict[str, Any]:
    """The knobs as the fields give them."""
    values = {name: fields[name].value for name in CHOSEN}
    values |= {name: number_of(fields[name].value, fields[name].description) for name in TYPED}
    both = values.pop("low"), values.pop("high")
    # With one end alone the other is still being typed.
    values["disparity_range"] = None if None in both else both
    return values | read_crystal(fields)


def read_crystal(fields: dict[str, Any]) -> dict[str, Any]:
    """The knobs of the crystal; there is no crystal while some of its fields are empty."""

    text = {name: fields[name].value for name in ("cif", "edges", "angles", "group")}
    crystal = fields["crystal"].value
    if crystal == "file":
        crystal = text["cif"].strip() or None
        if crystal is not None and not crystal.casefold().endswith(".cif"):
            raise ValueError(f"file: {crystal!r} does not end with .cif.")
    elif crystal == "lattice":
        edges = numbers_of(text["edges"], "a, b, c")
        angles = numbers_of(text["angles"], "α, β, γ")
        group, crystal = text["group"].strip(), None
        if edges and angles and group:
            with collect_doubts() as doubts:
                crystal = crystal_from_lattice((*edges, *angles), group)
            if doubts:  # nobody would see a warning
                raise ValueError(doubts[0].text)
    return {
        "crystal": crystal,
        "zone_axis": indices_of(fields["zone_axis"].value, "zone axis"),
        "g": indices_of(fields["g"].value, "g"),
        "azimuth": fields["azimuth"].value,
        "tilt": (fields["tilt_x"].value, fields["tilt_y"].value),
    }


def crystal_hint(knobs: Knobs) -> str:
    """Which lines g shows, or what is missing, in HTML."""
    if knobs.crystal is None:
        return "Choose a crystal to see directions, habit planes and Burgers vectors."
    if knobs.zone_axis is None or knobs.g is None:
        return (
            "Zone axis: the direction that points up to the source. g: the reflection of the "
            "two-beam condition, perpendicular to it."
        )

    table = g_dot_b_table(knobs.crystal, [knobs.g])
    visible = table[table.columns[-1]].astype(bool).groupby(table.kind, sort=False)
    counts = [f"{escape(kind)} {shown.sum()} of {len(shown)}" for kind, shown in visible]
    return (
        f"Visible with this g: {', '.join(counts)}.<br>Views of one exposure are rotated so that g "
        "points up or down in them: azimuth −90 or 90; only the sign of s determines which."
    )


class ReconstructionPanel(LastingPanel):
    """Align, detect, match, 3D: buttons, knobs, pictures, and the same as code.

    Made by ``pair.gui()``. Running a step first runs earlier ones that are out of date.

    Parameters
    ----------
    pair : StereoPair
        The input.
    **knobs
        Attributes of :class:`Knobs`.

    Attributes
    ----------
    steps : ReconstructionSteps
        Everything that is not a widget.
    widget : ipywidgets.VBox
        The panel.
    """

    def __init__(self, pair: StereoPair, **knobs: Any) -> None:
        self.steps = ReconstructionSteps(pair, **knobs)
        self._pictures: dict[str, bytes] = {}
        self._controls: dict[str, Any] = {}
        self._writing = False
        self.steps.followed_by(self._show_knobs)

    @property
    def network(self) -> DislocationNetwork:
        """The lines in 3D; the steps run if they have to."""
        return self.steps.network

    @property
    def code(self) -> str:
        """Python that does the same to a pair named ``pair``."""
        return self.steps.code

    @property
    def controls(self) -> dict[str, Any]:
        """The widgets by name: the knobs, "run align" ... "run crystal" and "run all"."""
        _ = self.widget
        return self._controls

    def run(self, *steps: str) -> ReconstructionPanel:
        """Run steps and show their pictures, as the buttons do; return the panel.

        Parameters
        ----------
        *steps : {"align", "detect", "match", "view", "crystal"}
            All by default, "crystal" if one is set. Errors are shown in the panel.
        """
        _ = self.widget
        order = list(STEPS)
        last = max(order.index(step) for step in steps or self.steps.active)
        for number, step in enumerate(order[: last + 1]):
            if self.steps.result(step) is not None and step in self._pictures:
                continue
            title, busy = PAGES[step]
            self._report(f"{busy} …", number / (last + 1))
            try:
                self._show(step, self.steps.run(step))
            except (ValueError, TypeError, OSError, RuntimeError) as error:
                # Raised in a callback, nobody would see it.
                self._report(f"{title}: {error}", number / (last + 1), failed=True)
                return self
        self._tabs.selected_index = last
        self._report("", 1.0)
        return self

    def _show(self, step: str, result: Any) -> None:
        """Show the result of a step."""
        if step == "align":
            self._show_picture(step, png_of(aligned_figure(result)))
        elif step == "detect":
            self._show_picture(step, png_of(detected_figure(result, self.steps.reads_light_field)))
        elif step == "match" and is_from_light_field(result.provenance["Stereo"]):
            self._show_picture(step, png_of(traced_figure(result, self.steps.result("align"))))
        elif step == "match":
            maps = self.steps.result("detect")
            left, _ = displayed_views(maps, maps.attached("images"), both_eyes=True)
            self._show_picture(step, png_of(matched_figure(result, left)))
        elif step == "view":
            self._show_lines(result, self.steps.knobs.colour)
        else:
            self._pictures[step], table = crystal_page(result)
            picture = widgets.Image(value=self._pictures[step], format="png")
            picture.layout = {"flex": "0 0 auto", "align_self": "flex-start"}
            listed = widgets.HTML(table, layout={"max_height": "300px", "overflow": "auto"})
            self._outputs[step].children = (widgets.VBox([picture, listed]),)
            # The lines again, with the crystal's axes; by Burgers vector unless all would be grey.
            decided = (result.burgers_candidates().left == 1).any()
            self._show_lines(result, "burgers" if decided else self.steps.knobs.colour)

    def _show_picture(self, step: str, png: bytes) -> None:
        self._pictures[step] = png
        self._outputs[step].children = (widgets.Image(value=png, format="png"),)

    def _show_lines(self, lines: Any, colour: str) -> None:
        # At this size figure, colour bar and knobs fit side by side in a notebook.
        images = self.steps.result("align")
        view = lines.plot(colour=colour, size=(580, 450), images=images, show=False)
        self._pictures["view"] = view._picture()
        self._outputs["view"].children = (view.widget,)

    def _assemble(self) -> Any:
        controls = self._controls
        self._outputs: dict[str, Any] = {}
        self._hint = widgets.HTML(layout=WIDE)
        pages, units = [], pixel_scale(self.steps._pair)[1]
        for step, fields in knob_fields(units, self.steps.can_align).items():
            for field in fields.values():
                field.style.description_width = "108px" if step == "crystal" else "132px"
                field.layout = WIDE
                field.observe(self._read_knobs, "value")
            name = PAGES[step][0].split(" ", 1)[1]
            button = widgets.Button(description=name, icon="play", button_style="primary")
            button.layout, button.tooltip = WIDE, "Run this step, and earlier ones if necessary"
            button.on_click(lambda _, step=step: self.run(step))
            controls |= {**fields, f"run {step}": button}
            below = [self._hint, button] if step == "crystal" else [button]
            left = widgets.VBox([*fields.values(), *below], layout={"flex": "0 0 290px"})
            hint = widgets.HTML("<i>not run yet</i>")
            self._outputs[step] = widgets.VBox([hint], layout={"min_height": "240px"})
            pages.append(widgets.HBox([left, self._outputs[step]]))
        self._tabs = widgets.Tab(children=pages, titles=[title for title, _ in PAGES.values()])
        controls["run all"] = everything = widgets.Button(
            description="Run all",
            icon="forward",
            button_style="success",
            layout={"flex": "0 0 120px"},
        )
        everything.on_click(lambda _: self.run())
        self._bar = widgets.FloatProgress(min=0, max=1, layout={"width": "220px"})
        self._status = widgets.HTML()
        self._code = widgets.Textarea(rows=11, layout={"width": "760px"})
        copied = widgets.Accordion([self._code], titles=["Copy as code"], selected_index=0)
        self._show_knobs()
        top = widgets.HBox([everything, self._bar, self._status])
        is_light_field = isinstance(self.steps._pair, LightField)
        notice = [widgets.HTML(FOR_SCANS)] if is_light_field else []
        return widgets.VBox([*notice, top, self._tabs, copied], layout={"max_width": "1180px"})

    def _read_knobs(self, _: dict) -> None:
        """Read all fields; the code follows."""
        if self._writing:
            return
        try:
            # Not by `set`, which writes the fields: one may be half typed.
            self.steps.knobs = self.steps.knobs.turned(**read_fields(self._controls))
        except (TypeError, ValueError, OSError) as error:
            self._report(str(error), self._bar.value, failed=True)
            try:
                Knobs(**read_crystal(self._controls))
            except (TypeError, ValueError, OSError) as problem:
                self._hint.value = in_red(problem)
            return
        self._refresh()

    def _show_knobs(self) -> None:
        """Update the fields after the knobs were set by a call."""
        if not self._controls:
            return
        self._writing = True
        try:
            write_fields(self._controls, self.steps.knobs)
        finally:
            self._writing = False
        self._refresh()

    def _refresh(self) -> None:
        """Code, hints and progress follow the knobs; pictures of stale steps are forgotten."""
        fields, active = self._controls, self.steps.active
        self._hint.value = f'<div style="line-height:1.35">{crystal_hint(self.steps.knobs)}</div>'
        for step in STEPS:
            if self.steps.result(step) is None:
                self._pictures.pop(step, None)
        # Knobs of the other method are disabled; only a custom crystal needs the extra fields.
        network = fields["method"].value == "unet"
        fields["augment"].disabled = not network or self.steps.reads_light_field
        for name in ("threshold", "low", "high", "refine"):
            fields[name].disabled = self.steps.reads_light_field
        fields["polarity"].disabled = fields["sensitivity"].disabled = network
        for choice, names in OWN.items():
            for name in names:
                fields[name].layout.display = "" if fields["crystal"].value == choice else "none"
        self._code.value = self.code
        self._report("", sum(self.steps.result(step) is not None for step in active) / len(active))

    def _report(self, text: str, progress: float, failed: bool = False) -> None:
        """Put a message, or the summaries and the warnings, next to the progress bar."""
        self._bar.value = progress
        if text:
            self._status.value = in_red(text) if failed else f"<i>{escape(text)}</i>"
            return
        lines = []
        for step, (title, _) in PAGES.items():
            summary = self.steps.summary(step)
            if summary:
                lines.append(f"<b>{title}</b>: {escape(summary)}")
                lines += [f"&#9888; {escape(w)}" for w in self.steps.warned.get(step, [])]
        text = "<br>".join(lines)
        self._status.value = f'<div style="line-height:1.35;margin-left:8px">{text}</div>'

    def mimebundle(self) -> dict[str, Any]:
        """Widgets, and the picture of the last step for viewers without them."""
        return self._repr_mimebundle_()

    def _picture(self) -> bytes | None:
        return next((self._pictures[s] for s in reversed(STEPS) if s in self._pictures), None)

    def __repr__(self) -> str:
        done = [step for step in STEPS if self.steps.result(step) is not None]
        return f"<ReconstructionPanel: {', '.join(done) if done else 'nothing'} done>"


def panel_widget(obj: StereoPair, display: bool = True, **knobs: Any) -> dict[str, Any]:
    """What HyperSpy calls for the tool key ``hyperspy_stereo.StereoPair``."""
    panel = ReconstructionPanel(obj, **knobs)
    if display:
        panel.show()
    return {"widget": panel.widget, "wdict": panel.controls, "panel": panel}
