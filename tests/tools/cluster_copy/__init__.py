"""Tests of copies of clusters."""
