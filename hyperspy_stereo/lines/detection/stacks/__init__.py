"""The lines of a stack of views: their detection, its record, and its doubts."""
