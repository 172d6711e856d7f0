"""``python -m benchmarks`` finds its studies, and the pages name none that is missing."""

import importlib
import re
from pathlib import Path

import pytest

from benchmarks.__main__ import SUBJECTS, main, module_of

STUDIES = [(subject, study) for subject, studies in SUBJECTS.items() for study in studies or [None]]


def test_the_overview_names_every_study(capsys):
    assert main([]) == 0
    listed = capsys.readouterr().out
    assert all(re.search(rf"^{a} +{b or ''}", listed, re.MULTILINE) for a, b in STUDIES)


@pytest.mark.parametrize(("subject", "study"), STUDIES)
def test_a_study_can_be_imported(subject, study):
    assert importlib.import_module(module_of(subject, study)).__doc__


def test_the_pages_name_studies_that_exist():
    docs = Path(__file__).parents[2] / "docs"
    for page in [*docs.rglob("*.md"), *docs.glob("measured/*.txt")]:
        text = page.read_text(encoding="utf-8")
        for subject, study in re.findall(r"-m benchmarks ([a-z]+) ?([a-z][a-z-]+)?", text):
            if subject == "fetch":  # no study
                continue
            studies = SUBJECTS[subject]  # without any, the next word is an option
            assert not (study and studies) or study in studies, page.name
