"""Images, regions and modes as users give them, checked and made regular."""
