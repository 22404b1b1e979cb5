"""Copies a cluster, from its API or from a dump, into a cluster of minik8s."""
