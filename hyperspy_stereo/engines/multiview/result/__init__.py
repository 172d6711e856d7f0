"""From lines, poses, faces and line maps to the network that a user gets, and back."""
