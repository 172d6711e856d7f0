"""The steps from a pair to lines and their crystal: knobs, results, what is stale, the code."""

from __future__ import annotations

import copy
from collections.abc import Callable
from dataclasses import dataclass, field, fields, replace
from functools import reduce
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.own import crystal_from_lattice
from hyperspy_stereo.crystal.structure import Crystal, crystal
from hyperspy_stereo.lines.summary import CONFIRMED, UNCONFIRMED
from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.runtime.provenance import variable_name
from hyperspy_stereo.runtime.summaries import format_with_error
from hyperspy_stereo.signals.light_field import LightField

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.stereo_pair import StereoPair


#: What the knobs can be set to; the methods accept no more, or the panel could not show it.
CHOICES = {
    "align": (False, True),
    "augment": (False, True),
    "method": ("unet", "ridge"),
    "polarity": ("dark", "bright"),
    "refine": ("auto", "joint", None),
    "colour": ("depth", "sigma", "confidence", "line"),
}
RANGES = {
    "tilt_axis": (-360.0, 360.0),
    "sensitivity": (0.3, 3.0),
    "threshold": (0.0, 1.0),
    "min_confidence": (0.0, 1.0),
    "min_length": (0.0, np.inf),
    "foil_thickness": (0.0, np.inf),
    "azimuth": (-360.0, 360.0),
}


@dataclass(frozen=True)
class Knobs:
    """The settings of all steps from a pair to its lines; the defaults are those of the methods.

    Attributes
    ----------
    align : bool
        Register the images of a tilted pair or series first.
    tilt_axis : float, optional
        Degrees from the vertical, if the microscope records it.
    method : {"unet", "ridge"}
        How lines are found.
    augment : bool
        "unet" takes more passes over the images: slower, a little better.
    polarity : {"dark", "bright"}
        Of the lines that "ridge" looks for.
    sensitivity : float
        Of "ridge"; above 1 finds fainter lines.
    threshold : float, optional
        Probability from which a pixel counts as a line; by default the detector's own.
    disparity_range : (float, float), optional
        px; by default estimated.
    min_confidence : float
        Points that are less likely than this to be correct are left out.
    min_length : float, optional
        Of a line, in the unit of the images; by default 10 px.
    refine : {"auto", "joint", None}
        Whether depths are fitted to all views after matching; "auto" spares tilt series.
    foil_thickness : float, optional
        In the unit of the images; by default the depth that the lines span.
    colour : {"depth", "sigma", "confidence", "line"}
        What the colours in 3D show.
    crystal : str, Path, orix Phase or Crystal, optional
        Name of a preset crystal, a .cif file, or a phase of your own; without one there is no step
        "crystal".
    zone_axis : (u, v, w) or (U, V, T, W), optional
        Direction that points up to the source.
    g : (h, k, l) or (h, k, i, l), optional
        Reflection of the two-beam condition.
    azimuth : float
        Of g in the images, degrees; 90, down, is that of views of one exposure, or -90.
    tilt : (float, float)
        Of the specimen after that, degrees about x and y of the image.
    """

    align: bool = False
    tilt_axis: float | None = None
    method: str = "unet"
    augment: bool = False
    polarity: str = "dark"
    sensitivity: float = 1.0
    threshold: float | None = None
    disparity_range: tuple[float, float] | None = None
    min_confidence: float = 0.5
    min_length: float | None = None
    refine: str | None = "auto"
    foil_thickness: float | None = None
    colour: str = "depth"
    crystal: Any = None
    zone_axis: tuple | None = None
    g: tuple | None = None
    azimuth: float = 90.0
    tilt: tuple[float, float] = (0.0, 0.0)

    def __post_init__(self) -> None:
        for name, choices in CHOICES.items():
            if getattr(self, name) not in choices:
                raise ValueError(
                    f"{name}={getattr(self, name)!r}: take one of {', '.join(map(repr, choices))}."
                )
        for name, (low, high) in RANGES.items():
            value = getattr(self, name)
            if value is None and name not in ("sensitivity", "min_confidence", "azimuth"):
                continue
            if isinstance(value, bool) or not isinstance(value, int | float | np.number):
                raise TypeError(f"{name}={value!r}: give a number.")
            if not low <= value <= high:
                raise ValueError(f"{name}={value!r}: give a number from {low:g} to {high:g}.")
        if self.disparity_range is not None and np.shape(self.disparity_range) != (2,):
            raise ValueError(
                f"disparity_range={self.disparity_range!r}: give (smallest, largest) in px."
            )
        if self.crystal is None:
            return

        # These raise errors for impossible values; missing ones are allowed here.
        known = crystal(self.crystal)
        if self.zone_axis is not None:
            known.direction_indices(self.zone_axis)
        if self.g is not None:
            known.plane_indices(self.g)
        if self.zone_axis is not None and self.g is not None:
            FoilOrientation(known, self.zone_axis, self.g, self.azimuth, self.tilt)

    def given(self, *names: str) -> dict[str, Any]:
        """Those of the named knobs that differ from their defaults."""
        defaults = {knob.name: knob.default for knob in fields(self)}
        return {
            name: getattr(self, name) for name in names if getattr(self, name) != defaults[name]
        }

    def turned(self, **wanted: Any) -> Knobs:
        """A copy with some knobs changed."""
        names = [knob.name for knob in fields(self)]
        for name in wanted:
            if name not in names:
                raise TypeError(f"there is no knob {name!r}: the knobs are {', '.join(names)}.")
        return replace(self, **wanted)


#: Names of the steps, in their order, with the name of what each makes.
STEPS = {
    "align": "pair",
    "detect": "maps",
    "match": "lines",
    "view": "lines",
    "crystal": "crystal",
}
# Which knobs each step reads; its result is stale when one of them or of a step before changes.
READS = {
    "align": ("align", "tilt_axis"),
    "detect": ("method", "augment", "polarity", "sensitivity"),
    "match": ("threshold", "disparity_range", "min_confidence", "min_length", "refine"),
    "view": ("foil_thickness", "colour"),
    "crystal": ("crystal", "zone_axis", "g", "azimuth", "tilt"),
}
# Knobs of single images and their matching; the U-Net of a light field has no use for them.
NOT_OF_LIGHT_FIELDS = ("augment", "threshold", "disparity_range", "refine")
MAX_LISTED_VIEWS = 5  # of more views, a summary gives the mean
# What the code of the last step imports, where it is used.
IMPORTED = {"FoilOrientation": FoilOrientation, "crystal_from_lattice": crystal_from_lattice}


class Name(str):
    """A variable among the arguments of a call."""

    __slots__ = ()
    __repr__ = str.__str__


@dataclass(frozen=True)
class Call:
    """One call, ``target = function(*positional, **named)``; the function is a dotted name."""

    target: str
    function: str
    positional: tuple = ()
    named: dict[str, Any] = field(default_factory=dict)

    @property
    def code(self) -> str:
        """A line of Python."""
        parts = [repr(value) for value in self.positional]
        parts += [f"{name}={value!r}" for name, value in self.named.items()]
        call = f"{self.function}({', '.join(parts)})"
        return f"{self.target} = {call}" if self.target else call

    def run(self, names: dict[str, Any]) -> None:
        """Call it in a namespace, which receives the result."""
        first, *rest = self.function.split(".")
        given = [names[v] if isinstance(v, Name) else v for v in self.positional]
        names[self.target] = reduce(getattr, rest, names[first])(*given, **self.named)


def calls_of(step: str, knobs: Knobs) -> list[Call]:
    """The calls that one step is made of."""
    if step == "align":
        return [Call("pair", "pair.align", (), knobs.given("tilt_axis"))] if knobs.align else []
    if step == "detect":
        own = ("augment",) if knobs.method == "unet" else ("polarity", "sensitivity")
        return [Call("maps", "pair.detect_dislocations", (), knobs.given("method", *own))]
    if step == "match":
        item = "Stereo.Detection.threshold"
        level = [Call("", "maps.metadata.set_item", (item, knobs.threshold))]
        wanted = knobs.given("disparity_range", "min_confidence", "min_length", "refine")
        matched = Call("lines", "maps.reconstruct", (), wanted)
        return [*(level if knobs.threshold is not None else []), matched]
    if step == "view":
        thick = [Call("lines", "lines.set_foil_thickness", (knobs.foil_thickness,))]
        shown = Call("", "lines.plot", (), {**knobs.given("colour"), "images": Name("pair")})
        return [*(thick if knobs.foil_thickness is not None else []), shown]

    given, made = knobs.crystal, []
    if given is None:
        return []
    if knobs.zone_axis is None or knobs.g is None:
        raise ValueError(
            f"the orientation of {crystal(given).name} is not known: give zone_axis, the "
            "direction that points up to the source, and g, the reflection of the two-beam "
            "condition."
        )
    if isinstance(given, Path):
        given = str(given)
    elif not isinstance(given, str):
        if isinstance(given, Crystal) and not given.sites:
            name = (given.name,) if given.name != "crystal" else ()
            cell = (given.lattice, given.space_group, *name)
            made = [Call("phase", "crystal_from_lattice", cell)]
        given = Name("phase")  # otherwise the user's own object
    placed = {name: getattr(knobs, name) for name in ("zone_axis", "g", "azimuth")}
    return [
        *made,
        Call("foil", "FoilOrientation", (given,), placed | knobs.given("tilt")),
        Call("crystal", "lines.in_crystal", (Name("foil"),)),
        Call("", "crystal.plot_stereogram"),
        Call("", "crystal.burgers_candidates"),
        Call("", "crystal.plot", (), {"images": Name("pair")}),
    ]


class ReconstructionSteps:
    """A pair on its way to lines: runs steps on request, and keeps results while they are valid.

    Parameters
    ----------
    pair : StereoPair
        The input; never changed.
    **knobs
        Attributes of :class:`Knobs`. A tilted pair or series that was not registered yet is
        aligned by default.

    Attributes
    ----------
    knobs : Knobs
        The current settings.
    warned : dict of str to list of str
        The warnings that each step gave.
    """

    def __init__(self, pair: StereoPair, **knobs: Any) -> None:
        self._pair = pair
        registered = pair.metadata.has_item("Stereo.Alignment")
        self.can_align = pair.geometry == "tilt" and pair.n_views > 1
        self.knobs = Knobs(align=self.can_align and not registered).turned(**knobs)
        self.warned: dict[str, list[str]] = {}
        self._results: dict[str, tuple[tuple, Any]] = {}
        #: Called after each :meth:`set`; see :meth:`followed_by`.
        self.follow: Callable[[], None] = lambda: None

    def set(self, **knobs: Any) -> ReconstructionSteps:
        """Set some knobs; what depends on them becomes stale.

        Raises
        ------
        TypeError, ValueError
            If there is no such knob, or the value is out of range.
        """
        self.knobs = self.knobs.turned(**knobs)
        self.follow()
        return self

    def followed_by(self, follow: Callable[[], None]) -> None:
        """Call a function after each :meth:`set`, such as one that shows the knobs."""
        self.follow = follow

    @property
    def reads_light_field(self) -> bool:
        """Whether lines are found in all views at once, as by ``reconstruct()`` of their scan."""
        is_whole = isinstance(self._pair, LightField) and self._pair.has_all_views()
        return is_whole and self.knobs.method == "unet"

    def _calls(self, step: str) -> list[Call]:
        """The calls of a step, without the knobs that do not apply to these views."""
        unused = NOT_OF_LIGHT_FIELDS if self.reads_light_field else ()
        defaults = {name: getattr(Knobs, name) for name in unused}
        return calls_of(step, replace(self.knobs, **defaults) if defaults else self.knobs)

    def _key(self, step: str) -> tuple:
        """The values of the knobs that a step and those before it read."""
        before = list(STEPS)[: list(STEPS).index(step) + 1]
        return tuple(getattr(self.knobs, name) for s in before for name in READS[s])

    def result(self, step: str) -> Any:
        """The result of a step, or None if it has to run (again)."""
        key, result = self._results.get(step, (None, None))
        return result if key == self._key(step) else None

    def run(self, step: str) -> Any:
        """The result of a step; it and the steps before it run if they have to.

        Parameters
        ----------
        step : {"align", "detect", "match", "view", "crystal"}
            These give a StereoPair, a DislocationMap, a DislocationNetwork (twice), CrystalLines.

        Raises
        ------
        ValueError
            If there is no such step; also whatever the methods of the steps raise.
        """
        if step not in STEPS:
            raise ValueError(f"The steps are {', '.join(map(repr, STEPS))}; {step!r} was given.")
        if step == "crystal" and self.knobs.crystal is None:
            raise ValueError(
                "the crystal is not known: set crystal (such as 'TiAl'), zone_axis, g and azimuth."
            )
        kept = self.result(step)
        if kept is not None:
            return kept
        # Names and objects that the step starts with; those that it writes to are copied.
        if step == "align":
            names: dict[str, Any] = {"pair": self._pair}
            if self._pair._lazy:  # a few images, which every step needs again
                names["pair"] = self._pair.deepcopy()
                names["pair"].compute(show_progressbar=False)
        else:
            before = list(STEPS)[list(STEPS).index(step) - 1]
            made = self.run(before)
            if step == "match":
                made = made.deepcopy()
            elif step == "view":
                made = copy.copy(made)
            names = {STEPS[before]: made}
        if step == "crystal":
            names |= {**IMPORTED, "phase": self.knobs.crystal}
        with collect_doubts() as doubts:
            for call in self._calls(step):
                # Pictures and tables are left to whoever shows them.
                if not call.function.endswith(("plot", "plot_stereogram", "burgers_candidates")):
                    call.run(names)
        self.warned[step] = [doubt.text for doubt in dict.fromkeys(doubts) if doubt.category]
        result = names[STEPS[step]]
        self._results[step] = (self._key(step), result)
        return result

    @property
    def active(self) -> tuple[str, ...]:
        """The available steps: "crystal" is one only if a crystal is set."""
        return tuple(s for s in STEPS if s != "crystal" or self.knobs.crystal is not None)

    @property
    def network(self) -> DislocationNetwork:
        """The lines; the steps run if they have to."""
        return self.run("view")

    @property
    def code(self) -> str:
        """Python that does the same to a StereoPair named ``pair``."""
        lines = []
        for step in self.active:
            try:
                lines += [call.code for call in self._calls(step)]
            except ValueError:  # the crystal is only partly specified
                break
        used = [name for name in IMPORTED if any(f" = {name}(" in line for line in lines)]
        head = [f"from hyperspy_stereo.simulation import {', '.join(used)}"] if used else []
        name = variable_name(self._pair, "pair")
        head += [f"pair = {name}"] if name != "pair" else []
        return "\n".join([*head, *lines])

    def summary(self, step: str) -> str:
        """In words, what a step found; empty if it has to run."""
        made = self.result(step)
        if made is None:
            return ""
        if step == "align":
            found = made.metadata.get_item("Stereo.Alignment")
            text = f"{made.n_views} views, stereo angle {made.stereo_angle:.2f}°"
            if found is None:
                return f"{text}; nothing to register"
            if found.get_item("n_inliers"):  # neither a series, nor a pair that its lines posed
                text += f"; {found.n_inliers} of {found.n_matches} features agree"
            return f"{text}; {found.residual:.2f} px are left across the parallax"
        if step == "detect":
            covered = made.mask().mean(axis=(1, 2))
            listed = covered if len(covered) <= MAX_LISTED_VIEWS else [covered.mean()]
            fractions = ", ".join(f"{part:.1%}" for part in listed)
            level = made.metadata.Stereo.Detection.threshold
            return f"lines on {fractions} of the pixels of the views, at a threshold of {level:.2f}"
        if step == "match":
            left_out = dict(zip(made.rejected.reason, made.rejected.share, strict=True))
            kept = left_out.pop(CONFIRMED, 1.0) + left_out.pop(UNCONFIRMED, 0.0)
            text = f"{made.n_lines} lines, {kept:.0%} of the detected length"
            rest = [f"{reason} {part:.0%}" for reason, part in left_out.items() if part >= 0.005]
            return f"{text}; left out: {', '.join(rest)}" if rest else text
        if step == "view":
            text = f"{made.total_length:.4g} {made.units} of lines"
            if made.n_lines:
                text += f", median sigma of the depth {np.median(made.sigma):.2g} {made.units}"
            if np.isfinite(made.density):
                density = format_with_error(made.density, made.density_error, made.density_units)
                text += f"; density {density}"
            return text
        table, candidates = made.to_dataframe(), made.burgers_candidates()
        return (
            f"{len(made)} lines in {made.foil.crystal.name}: simple directions for "
            f"{(table.direction != '').sum()}, habit planes for {(table.plane != '').sum()}, one "
            f"Burgers vector for {(candidates.left == 1).sum()}"
        )
