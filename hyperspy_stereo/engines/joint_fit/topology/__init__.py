"""Cuts, links, junctions and Burgers vectors, which are chosen together."""
