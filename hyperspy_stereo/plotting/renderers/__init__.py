"""A scene drawn by ipyvolume, k3d or matplotlib, or as a page of its own."""
