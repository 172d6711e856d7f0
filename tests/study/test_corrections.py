"""The corrections of a study are never lost, ignored or made up."""

import shutil

import pytest
import tifffile
from roifile import ROI_TYPE, ImagejRoi, roiread, roiwrite

from hyperspy_stereo import Micrograph
from hyperspy_stereo.series.study import memo
from hyperspy_stereo.widgets.single_image import study_editor
from tests.study.conftest import draw_image

pytestmark = pytest.mark.slow
NAME, STEM = "steel/1.hspy", "steel_1_hspy"


@pytest.fixture
def again(measure, tmp_path, monkeypatch):
    """The first cell of a notebook, beside three images."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "images/steel").mkdir(parents=True)
    for number in range(3):
        Micrograph(draw_image(4, number), pixel_size=2).save(f"images/steel/{number}.hspy")
    return lambda **options: measure("images", thickness=100, **options)


def delete_line(editor):
    editor.delete(editor.lines.picture.to_pixels(editor.lines.lines)[0][5])


def delete_roi(source=f"fiji/{STEM}.zip", target=f"fiji/{STEM}.zip", count=1):
    roiwrite(target, roiread(source)[count:], mode="w")


def count_lines(study):
    return study.images().lines.tolist()


def test_the_plain_call_uses_the_corrections_also_after_a_move(again, tmp_path, monkeypatch):
    delete_line(again().edit("corrections").show_image(NAME))
    assert count_lines(again()) == [4, 3, 4] and count_lines(again(corrections=False)) == [4] * 3
    assert "1 image in the folder corrections" in repr(again())
    for name in ("images", "corrections"):
        shutil.move(name, tmp_path / "moved" / name)
    monkeypatch.chdir("moved")
    assert count_lines(again()) == [4, 3, 4]
    shutil.rmtree("corrections")
    with pytest.warns(UserWarning, match="folder corrections .* is gone"):
        again()


def test_images_that_cannot_be_written_beside_keep_their_corrections(again, tmp_path, monkeypatch):
    monkeypatch.setenv("HYPERSPY_STEREO_CACHE", str(tmp_path / "home"))
    (tmp_path / "images/steel" / memo.NAME).mkdir()
    delete_line(again().edit("corrections").show_image(NAME))
    assert count_lines(again()) == [4, 3, 4]


def test_a_further_folder_goes_on_from_the_earlier_one(again):
    delete_line(again().edit("first").show_image(NAME))
    delete_line(again().edit("second").show_image(NAME))
    assert count_lines(again()) == count_lines(again(corrections="first")) == [4, 2, 4]


@pytest.mark.parametrize("target", ["corrections", "fiji"])
def test_the_editor_keeps_what_was_corrected_in_fiji(again, target):
    again().save("fiji")
    delete_roi()
    study = again(corrections="fiji")
    delete_line(study.edit(target).show_image("steel/0.hspy"))
    assert count_lines(study) == count_lines(again()) == [3, 3, 4]


def test_checks_travel_with_the_rois_and_untouched_ones_are_none(again):
    study = again()
    stepper = study.edit("corrections")
    stepper.show_image("steel/0.hspy").confirm()
    delete_line(stepper.show_image(NAME))
    study.save("fiji")
    stepper.editor.undo()
    assert count_lines(again()) == [4, 4, 4]
    memo.remember({(entry.file, ""): [] for entry in study._entries.values()})
    handed_over = again(corrections="fiji", detection={"method": "ridge", "sensitivity": 1.2})
    assert handed_over.images().checked.tolist() == [True, True, False]
    assert count_lines(handed_over) == [4, 3, 4]


def test_rois_are_found_under_the_name_of_fiji_and_in_the_tiff(again):
    again().save("fiji")
    delete_roi(target="fiji/RoiSet.zip")
    assert count_lines(again()) == [4, 3, 4]
    overlay = [roi.tobytes() for roi in roiread("fiji/steel_2_hspy.zip")[2:]]
    grey = tifffile.imread("fiji/steel_2_hspy.tif")
    tifffile.imwrite("fiji/steel_2_hspy.tif", grey, imagej=True, metadata={"Overlays": overlay})
    again().save("fiji")
    assert count_lines(again()) == [4, 3, 2]
    delete_roi()  # of the set that was saved from RoiSet.zip
    assert count_lines(again()) == [4, 2, 2]

    drawn = ImagejRoi.frompoints([(5, 5), (5, 50)])
    drawn.roitype = ROI_TYPE.POLYLINE
    roiwrite("fiji/mine.zip", drawn)
    with pytest.raises(ValueError, match=r"mine\.zip .* unknown image"):
        again()


@pytest.mark.filterwarnings("ignore:1 of 3 images")
def test_rival_corrections_give_no_density(again):
    study = again()
    study.save("fiji")
    delete_roi(target="fiji/RoiSet.zip", count=2)
    delete_line(study.edit("corrections").show_image("steel/0.hspy"))
    delete_roi()
    assert "corrected both in" in again().images().status[NAME]
    delete_roi("fiji/steel_0_hspy.zip", "fiji/RoiSet.zip", count=2)
    assert "also in the editor" in again().images().status["steel/0.hspy"]


@pytest.mark.filterwarnings("ignore:1 of 3 images")
def test_rois_do_not_outlive_their_image(again):
    again().save("fiji")
    delete_roi()
    for number in (0, 1):
        image = Micrograph(draw_image(2, 7 + number), pixel_size=2)
        image.save(f"images/steel/{number}.hspy", overwrite=True)
    images = again().images()
    assert images.lines.iloc[0] == 2 and "another image" in images.status[NAME]


def test_a_check_of_other_lines_is_no_check(again):
    again().edit("corrections").show_image(NAME).confirm()
    assert again().images().checked[NAME]
    assert not again(detection={"method": "ridge", "sensitivity": 0.01}).images().checked[NAME]


def test_input_that_arrives_while_an_image_opens_is_dropped(again, monkeypatch):
    now = [100.0]
    monkeypatch.setattr(study_editor, "monotonic", lambda: now[0])
    study = again()
    stepper = study.edit("corrections")
    bar, status, _, keys = stepper.widget.children
    next_button, first = bar.children[-1], stepper.editor
    first._tool.value = "delete"
    for _ in range(2):
        now[0] += 1
        next_button.click()
        next_button.click()
        keys._handle_custom_msg("z", [])
        first._press_key("z")
    assert study.images().checked.sum() == 2 and first.lines.is_checked
    assert [label[0] for label, _ in bar.children[1].options] == ["✓", "✓", "s"]
    assert stepper.editor._tool.value == "delete"

    now[0] += 1
    stepper.editor._add_click("exclude", (5, 5))
    next_button.click()
    assert "Close the points" in status.value and study.images().checked.sum() == 2
    keys._handle_custom_msg("escape", [])
    next_button.click()
    assert "All images are checked" in status.value


def test_the_study_follows_an_editor_that_a_script_has_kept(again):
    study = again()
    stepper = study.edit("corrections")
    editor = stepper.show_image(NAME)
    stepper.show_image("steel/2.hspy")
    delete_line(editor)
    assert count_lines(study) == count_lines(again()) == [4, 3, 4]
    corner = (0, 0), (30, 0), (30, 30)
    assert editor.exclude(*corner).lines.area == editor.exclude(*corner).lines.area
