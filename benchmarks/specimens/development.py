"""The results of development fields and specimens, from which several commands fit constants.

They are kept in `benchmark_data/development-results`; delete that folder after a change to the
reconstruction, or to a constant that it uses.
"""

from __future__ import annotations

import inspect
import pickle
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import NamedTuple
from unittest import mock

from benchmarks.fields.accuracy import reconstruct
from benchmarks.fields.ground import FOLDER, load_field
from benchmarks.fields.scores import score_field
from benchmarks.specimens.ground import KINDS, plan_specimen, specimen_path
from benchmarks.specimens.scores import Comparison
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.specimen.survey import Survey
from hyperspy_stereo.lines.detection.features import Features
from hyperspy_stereo.series.micrographs import by_geometry

N_SPECIMENS = 40  # five of each kind
N_FIELDS = 10  # two of each mode
ALL_IMAGES = tuple(range(8))


class Result(NamedTuple):
    """A `network` beside its `truths`, with the steps that led to it.

    The `survey` was made of the `geometry` and of the `features` of its views. The depths of the
    network exceed the true ones by `offset` nm.
    """

    network: DislocationNetwork
    truths: list[dict]
    offset: float
    geometry: Geometry
    features: list[Features]
    survey: Survey

    def compare(self) -> Comparison:
        """Return the network beside its truths."""
        return Comparison(self.network, self.truths, self.offset)


def load_result(
    path: Path, chosen: tuple[int, ...] = ALL_IMAGES, keep_look_alikes: bool = False
) -> Result | None:
    """Return the result of some images of a field; a missing one is reconstructed.

    None stands for a refusal, or for a result without the first image, whose frame the truth has.
    """
    images, given, truths = load_field(path, chosen)
    name = f"{path.stem}_{''.join(map(str, chosen))}{'_kept' * keep_look_alikes}.pickle"
    stored = FOLDER / "development-results" / name
    if not stored.exists():
        given |= {"refine": False, "keep_look_alikes": keep_look_alikes}
        steps = _reconstruct_with_steps(images, given)
        stored.parent.mkdir(exist_ok=True)
        stored.write_bytes(pickle.dumps(steps))
    network, geometry, features, survey = pickle.loads(stored.read_bytes())
    if network is None or geometry.images[0] != 0:
        return None
    offset = score_field(network, truths)["offset"]
    return Result(network, truths, offset, geometry, features, survey)


def load_specimens(n_specimens: int, with_any_of: Collection[str] = ()) -> Iterator[Result]:
    """Yield the results of the first specimens, or of those among them that have some features."""
    for number in range(n_specimens):
        features = KINDS[plan_specimen(number)[0]].features
        if with_any_of and set(features).isdisjoint(with_any_of):
            continue
        if (result := load_result(specimen_path("development", number))) is not None:
            yield result


def _reconstruct_with_steps(images: list, given: dict) -> tuple:
    """Return the network, geometry, features and survey of some images; all None if refused."""
    survey_specimen = by_geometry.survey_specimen
    steps = []

    def survey_and_keep(*arguments: object) -> Survey:
        survey = survey_specimen(*arguments)
        by_name = inspect.signature(survey_specimen).bind(*arguments).arguments
        steps[:] = by_name["geometry"], by_name["features"], survey
        return survey

    with mock.patch.object(by_geometry, "survey_specimen", survey_and_keep):
        network, _ = reconstruct(images, given)
    return (None,) * 4 if network is None else (network, *steps)
