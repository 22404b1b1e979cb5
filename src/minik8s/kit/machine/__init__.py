"""Finds out what this machine allows. `facts` is the module to ask."""
