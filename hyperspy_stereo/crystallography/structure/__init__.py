"""What lines form together: nodes, segments, loops, and the planes around them."""
