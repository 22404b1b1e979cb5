"""Writes the configuration with which an installed nginx serves ports of Gateways."""
