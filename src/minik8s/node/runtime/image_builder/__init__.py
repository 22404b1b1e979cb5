"""Builds images from files of this machine, alone or on a base image. `builder` is the entry."""
