"""From a volume of cores to paths: ridges, their links, their depths, and small loops."""
