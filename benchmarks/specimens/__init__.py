"""Specimens as people study them: milled, faulted, irradiated, aged, deformed, or films."""
