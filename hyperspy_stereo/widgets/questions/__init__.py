"""The questions that the inspector of a series asks the eye."""
