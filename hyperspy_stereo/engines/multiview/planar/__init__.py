"""Lines without depths: found in any one image, and followed into the others."""
