"""What every result records of itself: its origin, its warnings and its doubts."""
