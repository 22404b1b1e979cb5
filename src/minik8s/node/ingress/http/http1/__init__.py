"""HTTP/1 for the reverse proxy, in both directions."""
