"""Parts of a cloud: what is left when false or unsure particles are taken out."""

from __future__ import annotations

from copy import copy, deepcopy
from typing import TYPE_CHECKING

from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.points import as_choice

if TYPE_CHECKING:
    from hyperspy_stereo.particles.cloud import ParticleCloud

OF_EACH = (
    *("points", "radius", "sigma_radius", "sigma", "intensity", "significance"),
    *("views_seen", "ambiguous", "outline"),
)  # particle of a cloud


def selected_particles(cloud: ParticleCloud, particles: ArrayLike) -> ParticleCloud:
    """The cloud of chosen particles.

    Parameters
    ----------
    cloud : ParticleCloud
        Stays as it is.
    particles : array-like of shape (N,)
        True for each particle to keep, such as ``~cloud.ambiguous`` or ``cloud.radius > 4``.

    Returns
    -------
    ParticleCloud
        In the same frame. A thickness that was set stays; one taken from the depths is that of the
        particles which are left.

    Raises
    ------
    TypeError
        If `particles` are not True or False.
    ValueError
        If there is not one for each particle.

    Examples
    --------
    >>> from hyperspy_stereo import ParticleCloud
    >>> cloud = ParticleCloud([[0, 0, 0], [30, 0, 9]], radius=[2.0, 6.0])
    >>> selected_particles(cloud, cloud.radius > 4).points.tolist()
    [[30.0, 0.0, 9.0]]
    """
    wanted = as_choice(particles, len(cloud), "cloud", "particle", "cloud.radius > 4")
    part = copy(cloud)
    for name in OF_EACH:
        setattr(part, name, getattr(cloud, name)[wanted])
    part.info = deepcopy(cloud.info)
    part.note_edit(f"keep: {len(part)} of {len(cloud)} particles")
    return part
