"""The ways in which the joint fit changes lines, faces and poses."""
