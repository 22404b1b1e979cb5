"""The error of this package."""


class InstallError(Exception):
    """An operator cannot be installed or started. The message says why, and what to do."""
