"""Values for fields of a custom resource whose name and schema are those of a type of Kubernetes. Pure."""

from typing import Any

from minik8s.sweep.observation.comparable_objects import Document

MARK = "minik8s-sweep"
"""Is part of each name and value that a sweep invents."""
BROKEN_IMAGE = f"registry.invalid/{MARK}"
"""No node can pull it, not even a simulated one."""
_PREFERENCE = {"matchExpressions": [{"key": MARK, "operator": "DoesNotExist"}]}
_AFFINITY = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": _PREFERENCE}]}
_OTHER_CONSTANTS = {
    "IfNotPresent": "Always",
    "Always": "IfNotPresent",
    "Never": "IfNotPresent",
    "ClusterIP": "NodePort",
    "NodePort": "ClusterIP",
    "LoadBalancer": "ClusterIP",
    "TCP": "UDP",
    "UDP": "TCP",
    "HTTP": "HTTPS",
    "HTTPS": "HTTP",
}
"""Many schemas describe these enumerations of Kubernetes as plain strings."""
_ENUMERATIONS = ("pullpolicy", "type", "protocol", "scheme")


def safe_map_or_list_additions(name: str, schema: Document) -> Any:
    """Return entries or items that can be added to a map or list without breaking pods; None if none are known."""
    name, others = name.lower(), schema.get("additionalProperties")
    own, of_items = (set(each.get("properties") or ()) for each in (schema, schema.get("items") or {}))
    if isinstance(others, dict) and others.get("type") == "string":
        if name.endswith("nodeselector"):
            return {"kubernetes.io/os": "linux"}
        return None if name.endswith(("selector", "matchlabels")) else {MARK: "added"}
    if {"tolerationSeconds", "effect"} <= of_items:
        return [{"key": MARK, "operator": "Exists"}]
    if {"name", "value"} <= of_items and "env" in name:
        return [{"name": "MINIK8S_SWEEP", "value": MARK}]
    if name == "imagepullsecrets" and "name" in of_items:
        return [{"name": MARK}]
    if "nodeAffinity" in own:
        return {"nodeAffinity": _AFFINITY}
    if {"limits", "requests"} <= own and "claims" in own:  # Those of volumes have no claims.
        return {"limits": {"ephemeral-storage": "1Gi"}}
    return None


def alternative_string(name: str, value: str, schema: Document) -> str | None:
    """Return another value for a string that is set; None if the schema restricts it."""
    if {"enum", "pattern", "format", "maxLength"} & schema.keys() or schema.get("type") != "string":
        return None
    if name.lower().endswith(_ENUMERATIONS) and value in _OTHER_CONSTANTS:
        return _OTHER_CONSTANTS[value]
    is_untagged_image = is_image_field(name) and ":" not in value
    return f"{value}:2" if is_untagged_image else f"{value}2"


def is_image_field(name: str) -> bool:
    """Whether a field with this name contains the name of an image."""
    return name.lower().endswith("image")
