"""The frames in which columns are sought: their kind, their sums, and their doubts."""
