"""Files of dislocation dynamics that were edited by hand."""

import pytest

from hyperspy_stereo import DislocationNetwork


def sources(path, n_nodes, first_tags, ending="\n"):
    """Write Frank-Read sources of three nodes each."""
    rows = ["dataFileVersion = 4", "minCoordinates = [0 0 0]", "maxCoordinates = [999 999 999]"]
    rows += [f"nodeCount = {n_nodes}", "nodalData ="]
    for number, tag in enumerate(first_tags):
        for node, arms in enumerate(([1], [0, 2], [1])):
            rows.append(f"0,{tag + node} {400 + 50 * node} {100 + 300 * number} 500 {len(arms)} 0")
            rows += [f"0,{tag + arm} {arm - node} 0 0 0 0 1" for arm in arms]
    path.write_text("\n".join(rows) + ending)
    return path


def test_the_last_line_needs_no_line_end(tmp_path):
    assert DislocationNetwork.load(sources(tmp_path / "a.data", 6, (0, 3), "")).n_lines == 2


@pytest.mark.parametrize(
    ("n_nodes", "first_tags", "cause"), [(3, (0, 3), "nodeCount of 3"), (6, (0, 0), "tag 0,0")]
)
def test_a_pasted_source_is_not_dropped_in_silence(tmp_path, n_nodes, first_tags, cause):
    with pytest.raises(ValueError, match=cause):
        DislocationNetwork.load(sources(tmp_path / "a.data", n_nodes, first_tags))
