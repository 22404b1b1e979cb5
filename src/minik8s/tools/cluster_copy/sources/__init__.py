"""Reads the objects of a live cluster or of a dump, without changing anything there and without its Secrets."""
