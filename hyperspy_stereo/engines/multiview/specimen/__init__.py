"""What real specimens have besides lines: loops, faults, boundaries, and what resembles lines."""
