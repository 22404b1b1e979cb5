"""Installs an operator from its own manifests, and runs a program of this machine in place of its image."""
