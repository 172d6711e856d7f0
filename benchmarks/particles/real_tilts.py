"""Six gold particles in liquid, from a few real tilts against the tomogram of all 116.

    python -m benchmarks particles real-tilts FILE

FILE is an .npz with `images`, `tilts` (degrees) and `xyz_px`. No size or polarity is given.
"""

import argparse
import warnings

import hyperspy.api as hs
import numpy as np
from scipy.optimize import linear_sum_assignment
from scipy.spatial.distance import cdist

from hyperspy_stereo import StereoPair

SETS = ([-10, 10], [-20, 20], [-30, 30], [-10, 0, 10], [-30, 0, 30], [-20, -10, 0, 10, 20])
NEAR_PX = 5.0


def main():
    hs.preferences.General.show_progressbar = False
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("file")
    data = np.load(parser.parse_args().file)
    warnings.simplefilter("ignore")
    truth = data["xyz_px"]
    print("tilts, degrees          reported  right  median depth error, px  within 2 sigma")
    for tilts in SETS:
        images = data["images"][np.isin(data["tilts"], tilts)]
        cloud = StereoPair(images).set_incidence(tilts, "tilt").detect_particles().reconstruct()
        distance = cdist(cloud.points[:, :2], truth[:, :2])
        found, true = linear_sum_assignment(np.minimum(distance, NEAR_PX))
        is_near = distance[found, true] < NEAR_PX
        error = cloud.points[found[is_near], 2] - truth[true[is_near], 2]
        error = np.abs(error - np.median(error))
        within = np.count_nonzero(error < 2 * cloud.sigma[found[is_near], 2])
        name = " ".join(map(str, tilts))
        print(f"{name:23s} {len(cloud):8d} {len(error):6d} {np.median(error):23.1f} {within:15d}")


if __name__ == "__main__":
    main()
