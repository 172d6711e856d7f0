"""Shifts a scan to where its simulation correlates best with it.

A scan that shares only parallel lines with the others may have slid along them when its traced
lines were registered. The fringes along those lines, and the faint ones, hold it.
"""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy import signal

from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.registration import Pose

MAX_SHIFT_NM = 20.0


def search_shifts(state: JointState) -> JointState:
    """Shift each scan but the first by whole positions, if that lowers the objective."""
    for number, scan in enumerate(state.scans[1:], 1):
        fit, views = state.simulations[number].fit, scan.model.views
        radius = int(MAX_SHIFT_NM / views.step)
        measured = fit.whitened(scan.measurement.data).reshape(*views.shape, -1)
        simulated = (fit.simulated @ fit.whitening).reshape(measured.shape)
        padded = np.pad(measured, ((radius, radius), (radius, radius), (0, 0)))
        correlation = signal.correlate(padded, simulated, "valid", "fft")
        y, x = np.subtract(divmod(int(correlation.argmax()), 2 * radius + 1), radius)
        if x or y:
            scans = list(state.scans)
            shift = Pose(np.eye(3), -views.step * np.array([x, y, 0]))
            scans[number] = replace(scan, pose=scan.pose.after(shift)).with_faces(state.faces)
            state = min(state, replace(state, scans=scans), key=lambda each: each.objective)
    return state
