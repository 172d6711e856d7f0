"""From the curves of posed images to whole lines in space."""
