"""Runs an installed nginx in place of the built-in proxy, for Ingresses and for Gateways."""
