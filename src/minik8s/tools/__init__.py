"""The tools that are built on a cluster: they explain it, show its history, copy it, and test programs on it."""
