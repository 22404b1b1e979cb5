"""Keeps the nftables tables of the service proxy and of the network policy agent in the kernel."""
