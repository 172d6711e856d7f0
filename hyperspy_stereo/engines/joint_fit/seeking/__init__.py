"""Finds lines that the fit lacks, or has in a wrong place, in the contrast that it leaves."""
