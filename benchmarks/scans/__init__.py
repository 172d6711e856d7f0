"""From one 4D scan: accuracy, speed and memory."""
