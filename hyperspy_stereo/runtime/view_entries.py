"""The entries that a stack of views has in its metadata."""

from __future__ import annotations

INCIDENCE = "Stereo.incidence"
# Of views that were denoised: the views as recorded, to which depths are fitted.
RECORDED = "Stereo.Denoising.images"
# The incidence (N, 2), mrad, that holds for the lines of each view, where they
# were detected in means of neighbouring views.
SEEN_FROM = "Stereo.Detection.seen_from"
# (x, y) of the Kikuchi line in the images, (N, 2), the same for all views.
KIKUCHI = "Stereo.kikuchi_direction"
# Of tilted views that were cropped or binned: x of the tilt axis, px.
AXIS_COLUMN = "Stereo.tilt_axis_column"
# Of segments and virtual pairs, in disc radii: for each view x and y of the middle
# of its detector with two sizes, and x and y of the point of the band that is nearest the centre.
APERTURES = "Stereo.Apertures"
OUTLINES, BAND_CENTRE = f"{APERTURES}.outlines", f"{APERTURES}.band_centre"
# Of recorded segments: where their azimuths come from.
SEGMENT_GEOMETRY = "Stereo.SegmentGeometry"
# Of a map of two views: the volume of cores that it shows.
VOLUME = "Stereo.Detection.Volume"
VOLUME_FRAME = f"{VOLUME}.transform", f"{VOLUME}.grid"
