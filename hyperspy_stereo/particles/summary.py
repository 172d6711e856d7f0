"""Key figures of a cloud of particles, as text and as HTML."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.runtime.markup import html_table
from hyperspy_stereo.runtime.summaries import choose_depth_unit, format_length, format_with_error

if TYPE_CHECKING:
    from hyperspy_stereo.particles.cloud import ParticleCloud


def cloud_figures(cloud: ParticleCloud) -> list[tuple[str, str]]:
    """Names and values of the key figures of particles."""
    if len(cloud) == 0:
        return [("particles", "none")]
    units = cloud.units
    factor, depth_unit = choose_depth_unit(units)
    depths = factor * cloud.points[:, 2]
    sigma = " ".join(f"{s:.2g}" for s in factor * np.median(cloud.sigma, axis=0))
    figures = [("particles", f"{len(cloud)}")]
    if cloud.ambiguous.any():
        figures.append(("of them ambiguous", f"{int(cloud.ambiguous.sum())}"))
    figures += [
        ("diameter (median)", format_length(cloud.diameter, units)),
        ("depth", f"{depths.min():.4g} to {depths.max():.4g} {depth_unit}"),
        ("sigma x, y, z (median)", f"{sigma} {depth_unit}"),
    ]
    if np.isfinite(cloud.concentration):
        (left, right), (top, bottom) = cloud.field
        sides = f"{right - left:.4g} x {bottom - top:.4g} x {cloud.thickness:.4g} {units}"
        figures += [
            ("box of the count", f"{sides}, {int(cloud.inside.sum())} inside"),
            (
                "concentration",
                format_with_error(
                    cloud.concentration, cloud.concentration_error, cloud.concentration_units
                ),
            ),
        ]
    return figures


def cloud_text(cloud: ParticleCloud) -> str:
    """One line of text for ``repr``."""
    if len(cloud) == 0:
        return "<ParticleCloud, no particles>"
    body = ", ".join(f"{name}: {value}" for name, value in cloud_figures(cloud))
    return f"<ParticleCloud, {body}>"


def cloud_html(cloud: ParticleCloud) -> str:
    """A small table for notebooks."""
    return html_table("ParticleCloud", cloud_figures(cloud))
