"""The admission plugin ExtendedResourceToleration: pods that request a device tolerate the taint of its nodes."""

from minik8s.api.documents import Document, containers_of
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin
from minik8s.control.apiserver.rules.resourcenames import is_extended
from minik8s.kit.data.json_tree import to_hashable


class ExtendedResourceToleration(AdmissionPlugin):
    """Adds a toleration for each extended resource that a pod requests.

    Disabled by default, as upstream. The taint's key is the name of the resource.
    """

    on_create = on_update = ("pods",)

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Adds one toleration per resource, sorted by name."""
        spec = document.get("spec", {})
        containers = containers_of(document)
        requested = {
            name for container in containers for name in (container.get("resources") or {}).get("requests") or ()
        }
        tolerations = [
            {"key": name, "operator": "Exists", "effect": "NoSchedule"} for name in requested if is_extended(name)
        ]
        own = spec.get("tolerations") or []
        there = {to_hashable({name: value for name, value in toleration.items() if value}) for toleration in own}
        if missing := sorted(
            (toleration for toleration in tolerations if to_hashable(toleration) not in there),
            key=lambda toleration: toleration["key"],
        ):
            spec["tolerations"] = [*own, *missing]
