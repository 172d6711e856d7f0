"""The parts of a micrograph that show no specimen, and the valid area that they leave."""
