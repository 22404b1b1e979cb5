"""The admission plugin AlwaysPullImages: sets `imagePullPolicy: Always`, so that every start needs pull credentials."""

from collections.abc import Iterator

from minik8s.api.documents import Document
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin

_PARTS = ("initContainers", "containers", "ephemeralContainers")


class AlwaysPullImages(AdmissionPlugin):
    """Sets the image pull policy of all containers to Always. Disabled by default, as upstream."""

    on_create = ("pods",)
    on_update = ("pods", "pods/ephemeralcontainers")

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Changes new pods, and updates that set a new image."""
        old_images = {each.get("image") for each in _all_containers(attributes.old or {})}
        for container in _all_containers(document):
            if attributes.old is None or container.get("image") not in old_images:
                container["imagePullPolicy"] = "Always"


def _all_containers(pod: Document) -> Iterator[Document]:
    for part in _PARTS:
        yield from pod.get("spec", {}).get(part, ())
