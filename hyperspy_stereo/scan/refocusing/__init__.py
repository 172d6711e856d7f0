"""Views of the whole disc shifted and added, and the parallax that makes their sum sharp."""
