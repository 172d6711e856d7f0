"""The table of g·b that a paper prints: how each reflection shows each line."""
