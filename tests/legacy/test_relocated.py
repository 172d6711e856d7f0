"""Folders and modules that have moved as a whole are still found in their old places."""

import importlib
import pickle
from operator import attrgetter

import pytest

import hyperspy_stereo
from hyperspy_stereo.legacy.moved import RELOCATED


@pytest.mark.parametrize(("old", "new"), RELOCATED.items())
def test_the_old_name_gives_the_very_module(old, new):
    module = importlib.import_module(f"hyperspy_stereo.{new}")
    assert importlib.import_module(f"hyperspy_stereo.{old}") is module
    assert attrgetter(old)(hyperspy_stereo) is module


def test_modules_below_a_moved_folder_are_not_loaded_twice():
    old = importlib.import_module("hyperspy_stereo.multiview.views.crests")
    assert old is importlib.import_module("hyperspy_stereo.engines.multiview.views.crests")
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module("hyperspy_stereo.multiview.no_such_module")


def test_a_module_that_left_its_folder_is_found_too():
    volume = importlib.import_module("hyperspy_stereo.tomography.volume").Volume
    assert volume.__module__ == "hyperspy_stereo.geometry.volume"


def test_a_pickled_warning_class_opens():
    pickled = b"chyperspy_stereo.warning_classes\nCalibrationWarning\n."
    assert pickle.loads(pickled) is hyperspy_stereo.CalibrationWarning
