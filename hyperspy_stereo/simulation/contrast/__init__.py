"""The column approximation: strain along rays, and the two-beam equations slice after slice.

`segment_field` is exact (float64), for `simulation.two_beam`. `columns` makes images in bulk
(float32): `smooth_field` and `near_field` hold the strain, and `propagation` follows the rays.
"""
