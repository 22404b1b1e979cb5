"""The admission plugin AlwaysPullImages: sets `imagePullPolicy: Always`, so that every start needs pull credentials."""

from collections.abc import Iterator

from minik8s.api.documents import Document
from minik8s.api.validation_causes import not_supported
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin

_CONTAINER_FIELDS = ("initContainers", "containers", "ephemeralContainers")


class AlwaysPullImages(AdmissionPlugin):
    """Sets the pull policy of all containers and image volumes to Always. Disabled by default, as upstream."""

    on_create = ("pods",)
    on_update = ("pods", "pods/ephemeralcontainers")

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Changes new pods, and updates that set a new image."""
        for _, holder, key in _policies_of_new_images(document, attributes.old):
            holder[key] = "Always"

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Refuses another policy, which a webhook can set after this plugin."""
        for path, holder, key in _policies_of_new_images(document, attributes.old):
            if holder.get(key) != "Always":
                cause = not_supported(f"{path}.{key}", holder.get(key, ""), ["Always"])
                raise attributes.forbidden_error(f"{cause.field}: {cause.message}")


def _policies_of_new_images(pod: Document, old: Document | None) -> Iterator[tuple[str, Document, str]]:
    """Yields the path of each container or image volume with a new image, its document, and the key of its policy."""
    old_images = {container.get("image") for _, container in _all_containers(old or {})}
    for path, container in _all_containers(pod):
        if container.get("image") not in old_images:
            yield path, container, "imagePullPolicy"
    if old is None:  # An update cannot change volumes.
        for index, volume in enumerate(pod.get("spec", {}).get("volumes", ())):
            if "image" in volume:
                yield f"spec.volumes[{index}].image", volume["image"], "pullPolicy"


def _all_containers(pod: Document) -> Iterator[tuple[str, Document]]:
    for field in _CONTAINER_FIELDS:
        for index, container in enumerate(pod.get("spec", {}).get(field, ())):
            yield f"spec.{field}[{index}]", container
