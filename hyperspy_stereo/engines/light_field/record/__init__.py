"""What traced lines keep of their light field."""
