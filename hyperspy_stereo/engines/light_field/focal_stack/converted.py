"""The volume of the 3D U-Nets in the form of today's, so that it is traced like any other."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import numpy as np

from hyperspy_stereo.engines.light_field.cores import STEEPNESS, CoreVolume

# These networks show no faces. So far above and below their volume, none draws the end of a line.
FAR_FACES_PX = np.array([-1e4, 1e4], np.float32)
N_OWN_CHANNELS = 4  # of `orientation`; they know nothing of the slope of a line


@dataclass(frozen=True, eq=False)
class FocalStackVolume(CoreVolume):
    """A volume with the `levels` and `zones` by which `rules` judges its lines."""

    levels: np.ndarray | None = None
    zones: np.ndarray | None = None

    @classmethod
    def of(cls, orientation: np.ndarray | None = None, **values: Any) -> FocalStackVolume:
        """Return the volume for what such a network gives, or a file has kept of it."""
        shape = values["halves"].shape[1:]
        channels = np.zeros((STEEPNESS + 1, *shape), np.float16)
        if orientation is not None:
            channels[:N_OWN_CHANNELS] = orientation
        faces = np.broadcast_to(FAR_FACES_PX[:, None, None], (2, *shape[1:]))
        return cls(orientation=channels, faces=faces, **values)

    @property
    def stored(self) -> dict[str, Any]:
        """What a file keeps, as `of` takes it."""
        values = super().stored | {"orientation": self.orientation[:N_OWN_CHANNELS]}
        del values["faces"]
        return values
