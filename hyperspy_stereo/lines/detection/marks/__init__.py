"""Marks that declare pieces of line false or true, and spread to those that look alike."""
