"""The error with which copying a cluster ends without a copy."""

from minik8s.cluster.directory.record_files import ClusterError


class CopyError(ClusterError):
    """The source cannot be read or copied. The message names the cause, for the user."""
