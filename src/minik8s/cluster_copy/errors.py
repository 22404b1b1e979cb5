"""The error with which copying a cluster ends without a copy."""


class CopyError(Exception):
    """The source cannot be read or copied. The message names the cause, for the user."""
