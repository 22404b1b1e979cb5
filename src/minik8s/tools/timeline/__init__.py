"""The timeline of a cluster: each version of each object, who made it, and what happened to components meanwhile."""
