"""Tests of reading live clusters and dumps."""
