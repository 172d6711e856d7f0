"""The main job: reads the recordings of one area, and runs the steps that give their network."""
