"""Filters for single images, used for every kind of specimen."""
