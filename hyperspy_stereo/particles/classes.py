"""Kinds of particles in one cloud, classified by outline or brightness, and how they mix."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from numpy.typing import ArrayLike, NDArray
from scipy.spatial import cKDTree

from hyperspy_stereo.particles.statistics import by_frequency


class Mixing(NamedTuple):
    """How often neighbours are of different classes, relative to chance."""

    #: 1 if the classes are mixed at random, 0 if they are separate, above 1 if they attract.
    ratio: float
    #: 1-sigma of the same ratio for randomly assigned classes.
    chance: float


def particle_classes(features: ArrayLike, count: int) -> NDArray[np.int64]:
    """(N,) class of each particle by k-means (scikit-learn); the most frequent is 0.

    Parameters
    ----------
    features : array-like of shape (N, F)
        Such as width over length and circularity, with errors of similar size.
    count : int
        Number of classes.

    Examples
    --------
    >>> particle_classes([[0.1], [0.0], [5.1], [0.1], [5.0], [0.0]], 2).tolist()
    [0, 0, 1, 0, 1, 0]
    """
    from sklearn.cluster import KMeans

    labels = KMeans(count, n_init=10, random_state=0).fit_predict(np.asarray(features, float))
    return by_frequency(labels)


def mixing(points: ArrayLike, classes: ArrayLike, neighbours: int = 4) -> Mixing:
    """Compare the classes of neighbours with randomly assigned classes.

    Parameters
    ----------
    points : array-like of shape (N, 3)
        Centres.
    classes : array-like of shape (N,)
        Class of each particle.
    neighbours : int
        Number of nearest neighbours to consider.

    Raises
    ------
    ValueError
        If there are not more particles than neighbours, or only one class.

    Examples
    --------
    >>> chain = [[x, 0, 0] for x in range(40)]
    >>> bool(mixing(chain, [x % 2 for x in range(40)], neighbours=1).ratio > 1.8)
    True
    """
    centres, kind = np.asarray(points, float), np.asarray(classes)
    if len(centres) <= neighbours or len(np.unique(kind)) < 2:
        raise ValueError(
            f"mixing needs two classes and more than {neighbours} particles; there are "
            f"{len(np.unique(kind))} and {len(centres)}."
        )
    near = cKDTree(centres).query(centres, k=neighbours + 1)[1][:, 1:]

    def unlike(classes: NDArray) -> float:
        return float(np.mean(classes[near] != classes[:, None]))

    rng = np.random.default_rng(0)
    shuffled = np.array([unlike(rng.permutation(kind)) for _ in range(200)])
    return Mixing(unlike(kind) / shuffled.mean(), float(shuffled.std() / shuffled.mean()))
