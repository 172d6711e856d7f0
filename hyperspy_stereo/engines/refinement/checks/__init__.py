"""What the fit of one scan confirms, corrects or contradicts."""
