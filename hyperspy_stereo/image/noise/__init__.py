"""Independent realisations of the noise of one recorded image."""
