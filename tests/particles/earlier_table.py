"""The table of a cloud as it was written before format 7."""

import json

import pandas as pd


def as_version_6(path):
    """Return the text of a saved table, with its description in lines that begin with #."""
    table = pd.read_csv(path, float_precision="round_trip")
    description = json.loads(table.record[0]) | {"version": 6}
    head = "".join(f"# {key}: {json.dumps(value)}\n" for key, value in description.items())
    rows = table.drop(columns=["units", "record"]).to_csv(index=False, na_rep="nan")
    return f'{head}{rows}# end: "of the table"\n'
