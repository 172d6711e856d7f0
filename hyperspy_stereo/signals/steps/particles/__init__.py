"""The steps from views to particles: their detection, their table and their cloud."""
