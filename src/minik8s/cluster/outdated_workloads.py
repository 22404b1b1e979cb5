"""Finds the workloads whose pods run an older image than the one that has its name on their node. Pure.

Kubernetes restarts nothing when a tag moves to another image. `minik8s image` and `minik8s why` use this to say so.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

import msgspec

from minik8s.api.documents import (
    ROLLED_OUT_KINDS,
    Document,
    controller_of,
    is_active,
    name_of,
    namespace_of,
    node_of,
    status_of,
)
from minik8s.api.syntax import image_names
from minik8s.node.runtime.images.image import Image

_STATUS_FIELDS = {"initContainers": "initContainerStatuses", "containers": "containerStatuses"}


class OutdatedWorkload(msgspec.Struct, frozen=True):
    """The highest known controller of pods with an older image, or such a pod itself."""

    kind: str
    namespace: str
    name: str
    image: str  # as the pods name it
    is_always_pulled: bool  # A new pod would get the image of the registry, and not that of the node.
    pods: tuple[str, ...] = ()

    @property
    def subject(self) -> str:
        """Its name for kubectl, such as `deployment/web`."""
        return f"{self.kind.lower()}/{self.name}"

    @property
    def is_restartable(self) -> bool:
        """Whether `kubectl rollout restart` gives it the image of the node."""
        return self.kind in ROLLED_OUT_KINDS and not self.is_always_pulled

    @property
    def restart_arguments(self) -> tuple[str, ...]:
        return ("rollout", "restart", self.subject, "-n", self.namespace)

    @property
    def remedy(self) -> str:
        """A sentence for one that is not restartable."""
        if self.is_always_pulled:
            return "Its imagePullPolicy is Always, so its pods take the image of the registry: set it to IfNotPresent."
        return "Delete it, and create it again." if self.kind in ("Pod", "Job") else "Delete its pods."


def find_outdated_workloads(
    pods: Iterable[Document], replica_sets: Iterable[Document], images: Sequence[Image], nodes: Collection[str]
) -> list[OutdatedWorkload]:
    """Returns the workloads that run another image under a name of these `images`, which are those of `nodes`."""
    current_ids = {tag: (image.id, *image.repo_digests) for image in images for tag in image.repo_tags}
    owners = {replica_set["metadata"]["uid"]: controller_of(replica_set) for replica_set in replica_sets}
    workloads: dict[tuple[str, str, str], OutdatedWorkload] = {}
    for pod in pods:
        container = next(_outdated_containers(pod, current_ids), None)
        if container is None or not is_active(pod) or node_of(pod) not in nodes:
            continue
        owner = controller_of(pod) or {"kind": "Pod", "name": name_of(pod), "uid": ""}
        owner = owners.get(owner["uid"]) or owner
        key = (owner["kind"], namespace_of(pod), owner["name"])
        other_pods = workloads[key].pods if key in workloads else ()
        is_always_pulled = container.get("imagePullPolicy") == "Always"
        workloads[key] = OutdatedWorkload(*key, container["image"], is_always_pulled, (*other_pods, name_of(pod)))
    return [workloads[key] for key in sorted(workloads)]


def _outdated_containers(pod: Document, current_ids: Mapping[str, Collection[str]]) -> Iterator[Document]:
    for field, status_field in _STATUS_FIELDS.items():
        running_ids = {status["name"]: status.get("imageID") for status in status_of(pod).get(status_field) or ()}
        for container in pod["spec"].get(field) or ():
            running_id = running_ids.get(container["name"])
            with suppress(ValueError):  # The API server accepts any text as an image.
                ids = current_ids.get(str(image_names.parse(container.get("image") or "")))
                if ids and running_id and running_id not in ids:
                    yield container
