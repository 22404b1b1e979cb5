"""Remembers the clusters and stores that this process has started, so that none is taken for one of the user.

A conftest.py may start one before the tests, and name it in $KUBECONFIG or $ETCDCTL_ENDPOINTS.
"""

urls: set[str] = set()
