"""From simulated bright-field images and their notes to a network, by function and by command."""

from dataclasses import replace

import hyperspy.api as hs
import numpy as np
import pandas as pd
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo import Diffraction4DStereo, DislocationNetwork, reconstruct_series
from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.datasets import simulate_image_trial
from hyperspy_stereo.runtime.doubt_records import warnings_of
from tests.command.whole_jobs import fraction_with_true_vector

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

THICKNESS, STEP, SIDE = 110.0, 3.5, 64
DEPTH_PER_PX = STEP / np.radians(15)  # of parallax, in the pair of one reflection
PER_IMAGE = ("g", "zone_axis", "g_azimuth", "holder_angles")


@pytest.fixture(scope="module")
def trial():
    return simulate_image_trial("Ni", THICKNESS, step=STEP, dose=40_000, scan_shape=(SIDE, SIDE))


def first_reflection(images, notes):
    return images[::3], notes | {name: notes[name][::3] for name in PER_IMAGE}


@pytest.mark.parametrize(
    "setting", [{"tilt": 0.25}, {"scan_shape": 64}, {"reflections": [(2, 0, 0)]}]
)
def test_a_wrong_setting_of_a_trial_is_refused_by_name(setting):
    with pytest.raises(ValueError, match=f"^{next(iter(setting))} must be"):
        simulate_image_trial("Ni", **setting)


@pytest.mark.long
@pytest.mark.usefixtures("jobs_without_figures")
def test_the_command_fits_six_finer_images_of_a_measured_thickness(trial, tmp_path, capsys):
    images, notes, truth = trial
    names = [f"{letter}.hspy" for letter in "abcdef"]
    for image, name in zip(images, names, strict=True):
        image.rebin(scale=(0.5, 0.5)).save(tmp_path / name)
    table = pd.DataFrame(notes["holder_angles"], columns=["alpha", "beta"]).assign(file=names)
    for column in ("g", "zone_axis"):
        table[column] = [" ".join(map(str, indices)) for indices in notes[column]]
    table.assign(g_azimuth=notes["g_azimuth"]).to_csv(tmp_path / "notes.csv", index=False)

    options = f"--crystal=Ni --alpha=10 --holder-axis={notes['holder_axis']}".split()
    options.append(f"--thickness={THICKNESS}")
    assert not main(["series", *options, f"--notes={tmp_path}/notes.csv", f"--out={tmp_path}/out"])
    assert "passed: left-out images" in capsys.readouterr().out
    (saved,) = (tmp_path / "out").glob("*.npz")
    network = DislocationNetwork.load(saved)
    assert list(network.metadata.Stereo.Series.binning) == [2] * 6
    assert network.foil_thickness == pytest.approx(THICKNESS)
    assert network.metadata.Stereo.Series.thickness_nm == pytest.approx(THICKNESS, rel=0.2)
    truth = replace(truth, step=STEP / 2, scan_shape=(2 * SIDE, 2 * SIDE))
    score = truth.score(network)
    assert score.found > 0.6 and score.right > 0.5
    assert (network.contrast_table().burgers != "").sum() >= 3
    assert fraction_with_true_vector(network, network.burgers, truth) > 0.5
    for wrong in (-network.burgers, np.roll(network.burgers, 1, axis=1)):
        assert fraction_with_true_vector(network, wrong, truth) < 0.3


@pytest.mark.slow
def test_one_reflection_gives_lines_in_a_region_but_no_vector(trial):
    images, notes = first_reflection(*trial[:2])
    edge = 0.3 * SIDE * STEP
    roi = hs.roi.RectangularROI(edge, 0, (SIDE - 1) * STEP, (SIDE - 1) * STEP)
    network = reconstruct_series(images, "Ni", **notes, roi=roi)
    assert network.points[:, 0].min() > edge - 4 * STEP
    assert trial[2].score(network).depth_error < 2 * DEPTH_PER_PX
    assert (network.contrast_table().burgers == "").all()
    assert network.series.prediction.passed is None
    assert any("no Burgers vectors" in text for text in warnings_of(network))


@pytest.mark.slow
def test_scans_with_a_narrow_disc_ask_for_notes_and_are_summed_with_them(trial):
    images, notes = first_reflection(*trial[:2])
    disc = np.clip(4.5 - np.hypot(*(np.indices((16, 16)) - 7.5)), 0, 1)
    scans = [Diffraction4DStereo(image.data[..., None, None] * disc / 50) for image in images]
    for scan in scans:
        scan.axes_manager.navigation_axes.set(scale=STEP, units="nm")
        scan.metadata.set_item("Acquisition_instrument.TEM.beam_energy", 200)
    with pytest.raises(ValueError, match="g_azimuth and holder_angles"):
        reconstruct_series(scans, "Ni", 10, defocus_sign=1)
    notes["foil_thickness"] = THICKNESS, 5
    of_scans, of_images = (reconstruct_series(each, "Ni", **notes) for each in (scans, images))
    assert (of_scans.foil_thickness, of_scans.foil_thickness_error) == (THICKNESS, 5)
    distances, _ = cKDTree(of_images.points).query(of_scans.points)
    assert np.median(distances) < STEP
