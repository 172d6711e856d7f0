"""Which seeds give scenes to train on, and which are kept for validation and tests."""

TRAIN = range(1_000_000, 2_000_000)  #: physical scenes to train on
VALID = range(2_000_000, 2_100_000)  #: physical scenes to monitor training with
CALIBRATION = range(2_500_000, 2_600_000)  #: scenes that probabilities are calibrated on
FROZEN = range(3_000_000, 3_001_000)  #: the frozen test set
PAINTED = range(5_000_000, 6_000_000)  #: painted scenes to train on


def training_seed(seed: int) -> int:
    """Return the seed of a scene if that scene may be trained on.

    Raises
    ------
    ValueError
        If the seed belongs to a validation, calibration or test set, or to no set at all.

    Examples
    --------
    >>> training_seed(1_000_000)
    1000000
    """
    if seed not in TRAIN and seed not in PAINTED:
        raise ValueError(
            f"seed {seed} is not one to train on: take one of {TRAIN.start} to {TRAIN.stop - 1} "
            f"(physical) or {PAINTED.start} to {PAINTED.stop - 1} (painted scenes)."
        )
    return int(seed)
