"""What the editors share: their panel, their canvas and their file of corrections."""
