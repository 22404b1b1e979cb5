"""Annotates objects, and relates them to their owners, claims and selectors. The objects are valid. Pure."""

from collections.abc import Iterator

from minik8s.api.documents import Document, labels_of, name_of


def annotate(document: Document, key: str, value: str) -> None:
    """Set an annotation of an object."""
    document["metadata"].setdefault("annotations", {})[key] = value


def controller_reference(owner: Document) -> Document:
    """Return the reference by which an object names its controller."""
    identity = {"name": name_of(owner), "uid": owner["metadata"]["uid"]}
    return {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": True} | identity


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
