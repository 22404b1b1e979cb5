"""Makes the VolumeAttachments, and the lists of volumes in the Nodes, agree with the pods that use volumes."""

from collections import defaultdict
from collections.abc import Iterator

from minik8s.api.documents import Document, has_ended, is_ready, name_of, namespace_of, node_of
from minik8s.api.volumes.attachments import attachment_name, unique_volume_name
from minik8s.tools.cluster_copy.documents import claim_names_of
from minik8s.tools.cluster_copy.draft import CopyDraft

_FOR_ONE_NODE = {"ReadWriteOnce", "ReadWriteOncePod"}


def attach_used_volumes(draft: CopyDraft) -> None:
    """Invent the attachments that pods need, and leave out the others."""
    needed: set[str] = set()
    volumes_of_nodes: defaultdict[str, set[str]] = defaultdict(set)
    for volume, node in _used_volumes(draft):
        driver = volume["spec"]["csi"]["driver"]
        handle = volume["spec"]["csi"]["volumeHandle"]
        name = attachment_name(driver, handle, node)
        spec = {"attacher": driver, "nodeName": node, "source": {"persistentVolumeName": name_of(volume)}}
        document = {"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment", "metadata": {"name": name}}
        attachment = draft.get("VolumeAttachment", name) or draft.invent(document | {"spec": spec}, "a pod uses it")
        if attachment:
            attachment["status"] = {"attached": True}
            needed.add(name)
            volumes_of_nodes[node].add(unique_volume_name(driver, handle))

    for attachment in draft.of_kind("VolumeAttachment"):
        if name_of(attachment) not in needed:
            draft.leave_out(attachment, "no pod of the copy uses it")

    for node_object in draft.of_kind("Node"):
        status = node_object["status"]
        for field in ("volumesInUse", "volumesAttached"):
            status.pop(field, None)
        if names := sorted(volumes_of_nodes[name_of(node_object)]):
            status |= {"volumesInUse": names, "volumesAttached": [{"name": name, "devicePath": ""} for name in names]}


def _used_volumes(draft: CopyDraft) -> Iterator[tuple[Document, str]]:
    """Yield the volumes that have to be attached, each with its node. A ready pod has a volume that others wait for."""
    holders: dict[str, str] = {}
    pods = [pod for pod in draft.of_kind("Pod") if node_of(pod) and not has_ended(pod)]
    for pod in sorted(pods, key=lambda pod: (not is_ready(pod), pod["metadata"]["creationTimestamp"])):
        for claim_name in claim_names_of(pod):
            claim = draft.get("PersistentVolumeClaim", claim_name, namespace_of(pod))
            volume = claim and draft.get("PersistentVolume", claim["spec"].get("volumeName", ""))
            if volume and _must_be_attached(draft, volume):
                is_first = holders.setdefault(name_of(volume), node_of(pod)) == node_of(pod)
                if is_first or not _FOR_ONE_NODE.issuperset(volume["spec"]["accessModes"]):
                    yield volume, node_of(pod)


def _must_be_attached(draft: CopyDraft, volume: Document) -> bool:
    if "csi" not in volume["spec"]:
        return False
    driver = draft.get("CSIDriver", volume["spec"]["csi"]["driver"])
    return driver is None or driver["spec"].get("attachRequired") is not False
