"""Brings the Nodes in the API to the record of a cluster, as the last part of a change."""

from http import HTTPStatus
from pathlib import Path

import msgspec

from minik8s.api.coordination_v1 import LEASES
from minik8s.api.core_v1 import NODES, PODS
from minik8s.api.documents import Document, name_of, namespace_of
from minik8s.client.blocking.rest import RestClient
from minik8s.client.blocking.status_error import ServerStatusError
from minik8s.cluster.changes.node_patches import LEAVING, node_patch, taints_of, would_lose_labels_to_cloud
from minik8s.cluster.changes.usage import list_nodes, list_objects
from minik8s.cluster.directory.cluster import Cluster, load_cluster, save_cluster

_ANSWERS_OF_GONE_OBJECTS = (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT)


def update_nodes(api: RestClient, cluster: Cluster, *, was_running: bool, restates: bool) -> bool:
    """Give the Nodes their stated labels and taints, and delete the removed ones. Raises API_FAILURES.

    Returns False if it must be repeated. The components of removed nodes must have ended. A node that a stopped cluster
    has lost was not drained, so it stays as a lost one (startup/former_nodes.py). Unless the change `restates` the
    Nodes, it restores nothing that a client has taken from them.
    """
    states = cluster.possible_states
    local_names = dict(zip(cluster.registered_names, cluster.node_names, strict=True))
    former = {name for state in states for name in state.registered_names} - local_names.keys()
    is_done = True
    for node in list_nodes(api):
        name = name_of(node)
        if local_name := local_names.get(name):
            earlier = [state.settings_of(local_name) for state in states]
            if patch := node_patch(node, earlier, cluster.settings_of(local_name), restates=restates):
                api.patch(NODES.path(name), patch)
            if would_lose_labels_to_cloud(node, cluster.settings_of(local_name)):
                is_done = False
        elif name in former and (was_running or LEAVING in taints_of(node)):
            _delete_node(api, node)
    return is_done


def mark_change_finished(directory: Path) -> None:
    """Record that all parts of a cluster have its settings. Raises ClusterError, OSError."""
    if cluster := load_cluster(directory):
        save_cluster(msgspec.structs.replace(cluster, unfinished=[]), directory)


def _delete_node(api: RestClient, node: Document) -> None:
    """Delete a Node with its Lease, and with the pods that no drain evicts. Their containers have ended."""
    name = name_of(node)
    _delete(api, NODES.path(name), node)
    for pod in list_objects(api, PODS.path(), fieldSelector=f"spec.nodeName={name}"):
        _delete(api, PODS.path(name_of(pod), namespace=namespace_of(pod)), pod)
    api.delete(LEASES.path(name, namespace="kube-node-lease"))


def _delete(api: RestClient, path: str, document: Document) -> None:
    options = {"gracePeriodSeconds": 0, "preconditions": {"uid": document["metadata"]["uid"]}}
    try:
        api.request_document("DELETE", path, options)
    except ServerStatusError as refusal:
        if refusal.code not in _ANSWERS_OF_GONE_OBJECTS:
            raise
