"""Test scenes, and the scores of lines in them."""
