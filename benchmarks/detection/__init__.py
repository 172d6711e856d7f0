"""Lines in single images."""
