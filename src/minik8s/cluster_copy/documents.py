"""Reads the fields of objects that several steps of a copy look at. The objects are valid. Pure."""

from collections.abc import Iterator

from minik8s.api.documents import Document

WORKLOAD_KINDS = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet", "Job")


def name_of(document: Document) -> str:
    """Return the name of an object."""
    return str(document["metadata"]["name"])


def namespace_of(document: Document) -> str:
    """Return the namespace of an object; "" if it has none."""
    return str(document["metadata"].get("namespace", ""))


def labels_of(document: Document) -> dict[str, str]:
    """Return the labels of an object or a template."""
    return document.get("metadata", {}).get("labels") or {}


def annotations_of(document: Document) -> dict[str, str]:
    """Return the annotations of an object."""
    return document["metadata"].get("annotations") or {}


def annotate(document: Document, key: str, value: str) -> None:
    """Set an annotation of an object."""
    document["metadata"].setdefault("annotations", {})[key] = value


def controller_of(document: Document) -> Document | None:
    """Return the reference to the owner that controls an object."""
    return next((each for each in document["metadata"].get("ownerReferences", ()) if each.get("controller")), None)


def controller_reference(owner: Document) -> Document:
    """Return the reference by which an object names its controller."""
    identity = {"name": name_of(owner), "uid": owner["metadata"]["uid"]}
    return {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": True} | identity


def condition_of(document: Document, type_: str) -> Document:
    """Return a condition of an object; an empty one if it is missing."""
    return next((each for each in document.get("status", {}).get("conditions") or () if each["type"] == type_), {})


def is_ready(document: Document) -> bool:
    """Return whether a pod or a Node is ready."""
    return condition_of(document, "Ready").get("status") == "True"


def is_terminating(document: Document) -> bool:
    """Return whether an object is being deleted."""
    return "deletionTimestamp" in document["metadata"]


def phase_of(document: Document) -> str:
    """Return the phase in the status of an object."""
    return str(document.get("status", {}).get("phase", ""))


def has_ended(pod: Document) -> bool:
    """Return whether a pod has succeeded or failed."""
    return phase_of(pod) in ("Succeeded", "Failed")


def is_active(pod: Document) -> bool:
    """Return whether a pod counts for its workload."""
    return not (has_ended(pod) or is_terminating(pod))


def node_of(pod: Document) -> str:
    """Return the name of a pod's node; "" if it is not scheduled."""
    return str(pod["spec"].get("nodeName", ""))


def claim_names_of(pod: Document) -> Iterator[str]:
    """Yield the names of the PersistentVolumeClaims of a pod."""
    for volume in pod["spec"].get("volumes", ()):
        if "persistentVolumeClaim" in volume:
            yield volume["persistentVolumeClaim"]["claimName"]
        elif "ephemeral" in volume:
            yield f"{name_of(pod)}-{volume['name']}"


def selects(selector: dict[str, str], document: Document) -> bool:
    """Return whether an object or a template has all labels of a selector."""
    return selector.items() <= labels_of(document).items()
