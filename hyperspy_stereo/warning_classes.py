"""The kinds of warning, for ``warnings.filterwarnings(..., category=...)``."""


class CalibrationWarning(UserWarning):
    """An angle, a pixel size or a unit is missing, uncertain or contradicts another."""


class AlignmentWarning(UserWarning):
    """Views do not lie where their directions say, or could not be registered reliably."""


class ImageQualityWarning(UserWarning):
    """The images are too noisy, incomplete, or unlike those that a method was made for."""
