"""The page that shows the timeline of a cluster: one HTML file, and the server of `minik8s ui`."""
