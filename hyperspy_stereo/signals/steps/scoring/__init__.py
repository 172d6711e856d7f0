"""The topological score of signals: against masks, or between two halves of a recording."""
