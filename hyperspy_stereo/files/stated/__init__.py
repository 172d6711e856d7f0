"""What the metadata of recordings state, whichever program has written them."""
