"""Chooses the endpoints of Services, for the service proxy in all its modes and for the ingress controller. No IO."""
