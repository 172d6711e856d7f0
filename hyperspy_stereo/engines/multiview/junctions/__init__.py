"""Finds the nodes at which traced lines have reacted, and joins the lines there."""
