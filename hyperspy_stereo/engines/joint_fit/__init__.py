"""One network fitted to the contrast of several scans or images."""
