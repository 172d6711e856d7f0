"""The slip systems of a crystal that is not built in: those of its type, or assumed ones."""
