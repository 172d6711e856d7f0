"""The kinds of warning, for ``warnings.filterwarnings(..., category=...)``."""


class RecordedWarning(UserWarning):
    """Tells of a doubt that the result also records; itself for what fits none of its kinds."""


class CalibrationWarning(RecordedWarning):
    """An angle, a pixel size or a unit is missing, uncertain or contradicts another."""


class AlignmentWarning(RecordedWarning):
    """Views do not lie where their directions say, or could not be registered reliably."""


class ImageQualityWarning(RecordedWarning):
    """The images are too noisy, incomplete, or unlike those that a method was made for."""
