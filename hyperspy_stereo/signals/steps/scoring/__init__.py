"""The topological score of signals: against masks, or against half of their recording."""
