"""From the state of the joint fit to the network that a user gets, and back."""
