"""What each image shows by itself: its lines, at a scale that suits their width."""
