__version__ = "0.13.0.dev0"
