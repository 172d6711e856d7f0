"""Painted and measured images from which the finder of loops learns."""
