"""The changes that make the objects of a source a cluster at rest. `catalog` lists them. Pure."""
