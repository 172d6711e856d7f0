"""Kikuchi bands: where they lie in a pattern, and how they move over a scan."""
