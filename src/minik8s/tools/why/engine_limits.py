"""Finds failures that come from the engine of a minik8s node, and that the same manifest would not have elsewhere.

Pure. Each cause contains its remedy, because no change of the manifest helps.
"""

import re

from msgspec.structs import replace

from minik8s.api.documents import Document, name_of, namespace_of
from minik8s.tools.why.addresses import LOOPBACK, configured_addresses, logged_addresses
from minik8s.tools.why.cluster_objects import ClusterObjects, condition_or_empty, container_statuses, display_name
from minik8s.tools.why.container_settings import ContainerContext
from minik8s.tools.why.diagnosis import Diagnosis, hint_diagnosis
from minik8s.tools.why.event_log import event_messages
from minik8s.tools.why.images import node_of_pod, runtime_of, short_name
from minik8s.tools.why.network_policies import diagnose_policy

_OCI = "`minik8s up --engine oci`"
_NEW_CLUSTER = "A cluster keeps its engine, so create another one with --name. `minik8s doctor` lists what it needs."
FREE_PORT_ADVICE = f"Stop that program, or let it listen only on 127.0.0.1. With {_OCI}, pods have ports of their own."
_OTHER_USER = (
    r"(chown|chgrp|ownership|set\w*[ug]id|(set|init) ?groups|set (user|group) id|switching to|su-exec)"
    r".*(invalid argument|EINVAL|not permitted)|invalid argument.*chown"
)
_DENIED_ACCESS = r"^(?=.*permission denied)(?=.*(open|read|writ|creat|mkdir|Errno)).*"  # not to run a file
_NO_PROGRAM = r"sh: .*(: not found|command not found)|exec: .*no such file|No module named"
_REFUSED = r"refused|(n't|not|failed to|unable to) connect"
_DNS_TOOL = re.compile(r"\b(nslookup|dig)\b")
_NO_NAME = r"nxdomain|can't (find|resolve)|no servers could|timed out|refused|unreachable"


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
    if _is_image_replaced(container):
        is_unmapped = container.reports("invalid argument|EINVAL")
        return _replaced_image(container, "which has no user but yours") if is_unmapped else None
    if not (messages := _events(container, "OnlyRootUser")):
        return None
    message = messages[0]
    return Diagnosis(message[0].lower() + message[1:], advice="`minik8s doctor` prints the commands.")


def diagnose_separate_localhost(container: ContainerContext) -> Diagnosis | None:
    """In one pod, the containers from images have another localhost than the programs of the machine."""
    if not container.reports(_REFUSED):
        return None
    if not any(address.host in LOOPBACK for address in logged_addresses(container) or configured_addresses(container)):
        return None
    for status in container_statuses(container.pod):
        other = ContainerContext(container.pod, status["name"], container.objects)
        if "running" in status["state"] and _runs_machine_program(other) != _runs_machine_program(container):
            program, image = (other, container) if _runs_machine_program(other) else (container, other)
            return _replaced_image(program, f"which shares no localhost with the image of container {image.name}")
    return None


def diagnose_replaced_image(container: ContainerContext) -> Diagnosis | None:
    """Returns the answer if the log shows a limit of the programs of this machine."""
    if not (container.failures and _is_image_replaced(container)):
        return None
    if container.reports(_NO_PROGRAM):
        return _replaced_image(container, "which does not see the files of the image")
    if _DNS_TOOL.search(container.command_line) and container.reports(_NO_NAME):
        return _replaced_image(container, "which reaches the cluster's DNS only if root runs the cluster")
    if container.reports(_REFUSED) and (service := _service_with_privileged_port(container)):
        return _replaced_image(container, f"which reaches no port below 1024 of the Service {service} without root")
    return None


def diagnose_ignored_user(container: ContainerContext) -> Diagnosis | None:
    """Returns a hint if a container does not have the user or groups of its securityContext."""
    message = next(iter(_events(container, "SecurityContextNotEnforced")), "")
    fields = re.findall(r"\b(runAsUser|runAsGroup|fsGroup|supplementalGroups)\b", message)
    if not (fields and _is_image_replaced(container)):
        return None
    return _replaced_image(container, f"which ignores {', '.join(fields)}").as_hint()


def diagnose_ignored_fs_group(container: ContainerContext) -> Diagnosis | None:
    """Returns the answer if a container from an image is denied a file of a volume that fsGroup would give it."""
    volumes = [mount for mount in container.mounts if "hostPath" not in mount.volume]
    if not any(container.reports(_DENIED_ACCESS + re.escape(mount.path) + r"\b") for mount in volumes):
        return None
    is_ignored = any("fsGroup" in message for message in _events(container, "SecurityContextNotEnforced"))
    if not is_ignored or _runs_machine_program(container):
        return None
    why = f"without root, the engine process does not apply fsGroup to volumes. Use a cluster of {_OCI}"
    return Diagnosis(why, advice=_NEW_CLUSTER)


def diagnose_ignored_fields(container: ContainerContext) -> Diagnosis | None:
    """Returns a hint if a container from an image asks for something that the engine `process` does not have."""
    spec = container.pod["spec"]
    fields = ["shareProcessNamespace"] if spec.get("shareProcessNamespace") else []
    if not spec.get("hostNetwork") and any(port.get("hostPort") for port in container.spec.get("ports") or ()):
        fields.append("hostPort")
    if not (fields and _status_of(container).get("user")):
        return None
    if not _has_process_engine(node_of_pod(container.pod, container.objects)):
        return None
    why = f"the engine process ignores {' and '.join(fields)} for container {container.name}. Use a cluster of {_OCI}"
    return hint_diagnosis(why, advice=_NEW_CLUSTER)


def replaced_image_text(container: ContainerContext) -> str:
    """Returns what to add to a failure without a known cause; "" if the container runs what it names."""
    if not _is_image_replaced(container):
        return ""
    return f"; {_replacement_text(container)}. If it needs the image, use a cluster of {_OCI}"


def if_enforced(refusal: Diagnosis | None, objects: ClusterObjects) -> Diagnosis | None:
    """Returns what NetworkPolicies refuse, unless no node enforces them."""
    return refusal if refusal and not _ignores_policies(objects) else None


def _ignores_policies(objects: ClusterObjects) -> bool:
    """Whether all nodes have the engine process, which enforces no NetworkPolicies."""
    nodes = objects.list_objects("nodes")
    return bool(nodes) and all(map(_has_process_engine, nodes))


def diagnose_policy_and_engine(policy: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns the answer for a NetworkPolicy. It begins with the engine if no node enforces policies."""
    diagnosis = diagnose_policy(policy, objects)
    if not _ignores_policies(objects):
        return diagnosis
    why = f"{display_name(policy)} has no effect: the engine process enforces no NetworkPolicies, but {_OCI} does"
    if diagnosis.is_problem:
        return replace(diagnosis, cause=f"{why}. There, {diagnosis.cause}")
    return Diagnosis(why, advice=_NEW_CLUSTER)


def _replaced_image(container: ContainerContext, limit: str) -> Diagnosis:
    return Diagnosis(f"{_replacement_text(container)}, {limit}. Use a cluster of {_OCI}", advice=_NEW_CLUSTER)


def _replacement_text(container: ContainerContext) -> str:
    return f"instead of the image {container.spec['image']}, container {container.name} runs a program of this machine"


def _service_with_privileged_port(container: ContainerContext) -> str:
    """Returns the name of a Service that the container calls at a port which the proxy may not open, or ""."""
    objects = container.objects
    for address in (*logged_addresses(container), *configured_addresses(container)):
        name, _, domain = address.host.partition(".")
        namespace = domain.partition(".")[0] or container.namespace
        for service in objects.list_visible("services", container.namespace):
            is_named = (name_of(service), namespace_of(service)) == (name, namespace)
            if is_named or service["spec"].get("clusterIP") == address.host:
                refusal = f":{address.port or 80}/TCP: a port below 1024"
                if any(refusal in message for message in event_messages(service, objects, "FailedToServe")):
                    return name_of(service)
    return ""


def _is_image_replaced(container: ContainerContext) -> bool:
    """With the image `any`, the user has asked for a program of the machine."""
    return _runs_machine_program(container) and short_name(container.spec["image"]) != "any"


def _runs_machine_program(container: ContainerContext) -> bool:
    """The runtime reports a user only for containers from images. Unlike the event, that does not expire."""
    status = _status_of(container)
    if status.get("user") or not status.get("containerID", "").startswith("minik8s://"):
        return False
    if node := container.objects.get("nodes", container.pod["spec"]["nodeName"]):
        return _has_process_engine(node)
    return any("a program of this machine" in message for message in _events(container, "Pulled"))


def _has_process_engine(node: Document) -> bool:
    version = runtime_of(node)
    return version.startswith("minik8s://") and "+programs" in version


def _status_of(container: ContainerContext) -> Document:
    return next((status for status in container_statuses(container.pod) if status["name"] == container.name), {})


def _events(container: ContainerContext, reason: str) -> list[str]:
    return [message for message in container.event_messages(reason) if message]
