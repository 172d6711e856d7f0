"""Lays images on each other by all that they show, or by marked points, without their tilts."""
