"""The published stereo network, which ``reconstruct(matcher="scm")`` uses."""
