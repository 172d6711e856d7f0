"""No simulation moves by more than it is known to, if one of its steps is halved."""

import pytest

from benchmarks.columns.convergence import list_studies

# By the beginning of a title. Counts of atoms rest on the first four.
MAX_CHANGES = {
    "cross-sections, grid": 0.005,
    "cross-sections": 0.03,  # between two draws of the vibrations
    "annular scan": 0.01,
    "HRTEM fit": 0.01,
    "HRTEM image": 0.07,
    "": 0.1,
}
STUDIES = list_studies()


@pytest.mark.long
@pytest.mark.parametrize("title", STUDIES)
def test_a_finer_setting_changes_little(title):
    limit = next(limit for start, limit in MAX_CHANGES.items() if title.startswith(start))
    assert STUDIES[title].measure_change() < limit
