"""Finds failures that come from the engine of a minik8s node, and that the same manifest would not have elsewhere.

Pure. Each cause contains its remedy, because no change of the manifest helps.
"""

from msgspec.structs import replace

from minik8s.api.documents import Document
from minik8s.api.nodes.runtime_version import has_pod_networks
from minik8s.tools.why.cluster_objects import ClusterObjects, condition_or_empty, container_statuses, display_name
from minik8s.tools.why.container_settings import ContainerContext
from minik8s.tools.why.diagnosis import Diagnosis, hint_diagnosis
from minik8s.tools.why.images import node_of_pod, runtime_of
from minik8s.tools.why.network_policies import diagnose_policy

_OCI = "`minik8s up --engine oci`"
_NEW_CLUSTER = "A cluster keeps its engine, so create another one with --name. `minik8s doctor` lists what it needs."
FREE_PORT_ADVICE = f"Stop that program, or let it listen only on 127.0.0.1. With {_OCI}, pods have ports of their own."
_OTHER_USER = (
    r"(chown|chgrp|ownership|set\w*[ug]id|(set|init) ?groups|set (user|group) id|switching to|su-exec)"
    r".*(invalid argument|EINVAL|not permitted)|invalid argument.*chown"
)


def diagnose_port_conflict(pod: Document) -> Diagnosis | None:
    """Returns the answer if the kubelet reports that another program has a port of the pod."""
    condition = condition_or_empty(pod, "ContainersReady")
    if condition.get("reason") != "PortInUse":
        return None
    return Diagnosis(f"{display_name(pod)} is not ready: {condition.get('message')}", advice=FREE_PORT_ADVICE)


def diagnose_missing_users(container: ContainerContext) -> Diagnosis | None:
    """Returns the answer if a container cannot become another user, or give a file to one."""
    if not container.reports(_OTHER_USER):
        return None
    if not (messages := _events(container, "OnlyRootUser")):
        return None
    message = messages[0]
    return Diagnosis(message[0].lower() + message[1:], advice="`minik8s doctor` prints the commands.")


def diagnose_ignored_fields(container: ContainerContext) -> Diagnosis | None:
    """Returns a hint if a container from an image asks for something that the engine `process` does not have."""
    spec = container.pod["spec"]
    has_host_port = any(port.get("hostPort") for port in container.spec.get("ports") or ())
    if spec.get("hostNetwork") or not has_host_port or not _status_of(container).get("user"):
        return None
    if not _has_process_engine(node_of_pod(container.pod, container.objects)):
        return None
    why = f"the engine process ignores hostPort for container {container.name}. Use a cluster of {_OCI}"
    return hint_diagnosis(why, advice=_NEW_CLUSTER)


def if_enforced(refusal: Diagnosis | None, objects: ClusterObjects) -> Diagnosis | None:
    """Returns what NetworkPolicies refuse, unless no node enforces them."""
    return refusal if refusal and not _ignores_policies(objects) else None


def _ignores_policies(objects: ClusterObjects) -> bool:
    """Whether the pods of all nodes share the network of their machine."""
    nodes = objects.list_objects("nodes")
    return bool(nodes) and not any(map(has_pod_networks, nodes))


def diagnose_policy_and_engine(policy: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns the answer for a NetworkPolicy. It begins with the engine if no node enforces policies."""
    diagnosis = diagnose_policy(policy, objects)
    if not _ignores_policies(objects):
        return diagnosis
    why = f"{display_name(policy)} has no effect: without user namespaces, pods share the network of their machine"
    if diagnosis.is_problem:
        return replace(diagnosis, cause=f"{why}. With them, {diagnosis.cause}")
    return Diagnosis(why, advice="`minik8s doctor` prints the command that allows them.")


def _has_process_engine(node: Document) -> bool:
    version = runtime_of(node)
    return version.startswith("minik8s://") and "+programs" in version


def _status_of(container: ContainerContext) -> Document:
    return next((status for status in container_statuses(container.pod) if status["name"] == container.name), {})


def _events(container: ContainerContext, reason: str) -> list[str]:
    return [message for message in container.event_messages(reason) if message]
