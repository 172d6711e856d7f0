"""Lines from a few views of one exposure: by all views of their scan, or as a coarse light field.

`detecting.py` chooses the way. Either gives a map of two views with a volume; see `maps.py`.
"""
