"""Converts a cluster of release 0.10.0 or earlier, whose pods had the machine's files, to nodes with their own."""
