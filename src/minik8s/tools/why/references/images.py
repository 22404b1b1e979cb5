"""Finds out why the image of a container or of its volume cannot be pulled. Pure.

The checks return facts, which `image_faults` words.
"""

import fnmatch
import re
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from minik8s.api.documents import Document, all_items, name_of, namespace_of, status_of
from minik8s.api.syntax.image_names import split_tag
from minik8s.tools.why.answers.diagnosis import Diagnosis, ShellCommand
from minik8s.tools.why.objects.cluster_objects import ClusterObjects, similar_name
from minik8s.tools.why.objects.pod_template import PodTemplate, template_of
from minik8s.tools.why.objects.previous_revision import rollout_undo_command
from minik8s.tools.why.objects.spec_edits import APPEND, FieldEdit, Path
from minik8s.tools.why.references.image_faults import ImageFact, ImageFault
from minik8s.tools.why.references.missing_references import diagnose_first_broken, find_references
from minik8s.tools.why.references.reference_checks import DOCKER_KEYS, registries_of, registry_of

ERRORS = ("ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "ImageInspectError")
_DENIED = re.compile(r"unauthorized|authentication|denied|forbidden|no basic auth|\b40[13]\b", re.IGNORECASE)
_UNKNOWN_CA = "x509: certificate signed by unknown authority"


class ImageUse(NamedTuple):
    """An image that a pod names, in a container or in a volume."""

    pod: Document
    template: PodTemplate
    path: Path  # of the container, or of the volume's source, in the spec
    image: str
    policy: str | None
    volume: str = ""  # its name

    @property
    def policy_field(self) -> str:
        return "pullPolicy" if self.volume else "imagePullPolicy"

    def image_command(self, image: str) -> ShellCommand | None:
        edit = FieldEdit((*self.path, "reference" if self.volume else "image"), image)
        return self.template.change_command([edit], self.pod)

    def pull_if_missing_command(self) -> ShellCommand | None:
        return self.template.change_command([FieldEdit((*self.path, self.policy_field), "IfNotPresent")], self.pod)


def failed_use(pod: Document, container_name: str, message: str, objects: ClusterObjects) -> ImageUse:
    """Returns the image that a container waits for. Only the kubelet's message tells its own from a volume's."""
    field, container = container_of(pod, container_name)
    template = template_of(pod, objects)
    uses = [ImageUse(pod, template, (field, container_name), container["image"], container.get("imagePullPolicy"))]
    mounted = {mount["name"] for mount in container.get("volumeMounts") or ()}
    for volume in pod["spec"].get("volumes") or ():
        if volume["name"] in mounted and (source := volume.get("image")):
            path = "volumes", volume["name"], "image"
            uses.append(ImageUse(pod, template, path, source["reference"], source.get("pullPolicy"), volume["name"]))
    named = {_with_tag(quoted) for quoted in re.findall(r'"([^"]+)"', message)}
    return next((use for use in uses if _with_tag(use.image) in named), uses[0])


def diagnose_image(use: ImageUse, reason: str, message: str, objects: ClusterObjects) -> Diagnosis:
    """Returns why an image is not there. `reason` is that of the waiting container."""
    if reason == "ErrImageNeverPull":
        fact = _forbidden_pull(use, objects)
    elif reason == "InvalidImageName":
        fact = _invalid_name(use)
    elif credentials := _diagnose_pull_secrets(use.pod, use.image, message, objects):
        return credentials.with_symptom(_failed_pull(use.image, message).diagnosis().cause)
    else:
        fact = _cause_of_failed_pull(use, message, objects)
    diagnosis = replace(fact, policy_field=use.policy_field).diagnosis()
    return diagnosis.with_subject(f"its volume {use.volume} is not mounted") if use.volume else diagnosis


def _forbidden_pull(use: ImageUse, objects: ClusterObjects) -> ImageFact:
    if not runs_in_minik8s(use.pod, objects):
        return ImageFact(ImageFault.NEVER_PULLED, use.image, use.pull_if_missing_command())
    return ImageFact(ImageFault.NOT_LOADED, use.image, namesakes=_namesakes(use.image, _known_images(objects)))


def _invalid_name(use: ImageUse) -> ImageFact:
    valid_name = re.sub(r"\s+|:$", "", use.image).lower()
    fix = use.image_command(valid_name) if valid_name != use.image else None
    return ImageFact(ImageFault.INVALID_NAME, use.image, fix, meant_image=valid_name)


def _failed_pull(image: str, message: str) -> ImageFact:
    return ImageFact(ImageFault.FAILED_PULL, image, error=_root_cause(message))


def _cause_of_failed_pull(use: ImageUse, message: str, objects: ClusterObjects) -> ImageFact:
    pod = use.pod
    image = use.image
    fact = partial(replace, _failed_pull(image, message), registry=registry_of(image), namespace=namespace_of(pod))
    is_in_minik8s = runs_in_minik8s(pod, objects)
    if is_in_minik8s and _UNKNOWN_CA in message:
        return fact(fault=ImageFault.UNKNOWN_CA)

    is_denied = bool(_DENIED.search(message))
    if is_denied and (secret := _unused_pull_secret(pod, objects)):
        fix = use.template.change_command([FieldEdit(("imagePullSecrets",), {"name": secret}, APPEND)], pod)
        return fact(fault=ImageFault.UNUSED_SECRET, fix=fix, secret=secret)

    present = _known_images(objects)
    if meant := similar_name(image, present):
        return fact(fault=ImageFault.MISSPELLED, fix=use.image_command(meant), meant_image=meant)

    is_present = _with_tag(image) in map(_with_tag, present)
    is_always_pulled = use.policy == "Always"
    if not is_present and (undo := rollout_undo_command(use.template, objects, pod=pod)):
        fault = ImageFault.NEW_AND_ALWAYS_PULLED if is_always_pulled and is_in_minik8s else ImageFault.NEW_IN_REVISION
        return fact(fault=fault, fix=undo)

    fact = partial(fact, is_denied=is_denied, has_secrets=bool(pod["spec"].get("imagePullSecrets")))
    namesakes = _namesakes(image, present)
    # A Node lists its images late, and only the largest ones. So an image that it does not list can be there.
    if is_always_pulled and (is_present or is_in_minik8s):
        fix = use.pull_if_missing_command()
        fault = ImageFault.PULLED_AGAIN if is_present else ImageFault.ALWAYS_PULLED
        return fact(fault=fault, fix=fix, namesakes=namesakes)
    fault = ImageFault.UNAVAILABLE_IN_MINIK8S if is_in_minik8s else ImageFault.UNAVAILABLE
    return fact(fault=fault, namesakes=namesakes)


def _with_tag(image: str) -> str:
    """Returns the name of an image with its tag, and without the default registry, as `_known_images` has it."""
    name = image.removeprefix("docker.io/").removeprefix("library/")
    return name if ":" in name.rpartition("/")[2] else f"{name}:latest"


def runs_in_minik8s(pod: Document, objects: ClusterObjects) -> bool:
    """Whether the runtime of minik8s runs the programs of a pod, so that advice can name the commands of minik8s."""
    return runs_own_programs(node_of_pod(pod, objects))


def runs_own_programs(node: Document) -> bool:
    """Whether a node has the runtime of minik8s, and does not simulate its pods."""
    return bool(re.match(r"minik8s://.*\+(programs|images)", runtime_of(node)))


def runtime_of(node: Document) -> str:
    """Returns the name and the version of a node's container runtime: `minik8s://0.7.0+programs`."""
    return (status_of(node).get("nodeInfo") or {}).get("containerRuntimeVersion") or ""


def node_of_pod(pod: Document, objects: ClusterObjects) -> Document:
    """Returns the node of a pod; {} if it has none, or if that cannot be read."""
    return objects.get("nodes", pod["spec"].get("nodeName") or "-") or {}


def _namesakes(image: str, others: set[str]) -> list[str]:
    """Returns the images that only differ in their tag or registry, as Podman's `localhost/` does."""
    return sorted(other for other in others - {image} if short_name(other) == short_name(image))


def short_name(image: str) -> str:
    """Returns the name of an image without its registry, path and tag."""
    return split_tag(image)[0].rpartition("/")[2]


def container_of(pod: Document, name: str) -> tuple[str, Document]:
    """Returns a container of a pod, and the field of the spec that has it."""
    for field in ("containers", "initContainers", "ephemeralContainers"):
        for container in pod["spec"].get(field) or ():
            if container["name"] == name:
                return field, container
    return "containers", {"name": name, "image": ""}


def _root_cause(message: str) -> str:
    """Returns the part of a runtime's error that names the cause: the last of its many prefixes."""
    text = message.strip().rstrip(".")
    parts = re.split(r": (?=[a-zA-Z])", text)
    return ": ".join(parts[-2:]) if len(parts) > 2 else text


def _diagnose_pull_secrets(pod: Document, image: str, message: str, objects: ClusterObjects) -> Diagnosis | None:
    """Returns the answer if the pod's imagePullSecrets are missing, or are for another registry than the image's."""
    references = find_references(pod, objects, template_of(pod, objects))
    references = [reference for reference in references if reference.path[0] == "imagePullSecrets"]
    secrets = filter(None, (objects.get("secrets", reference.name, reference.namespace) for reference in references))
    registries = [host for secret in secrets for host in registries_of(secret)]
    needed = registry_of(image)
    if any(fnmatch.fnmatch(needed, host) for host in registries):
        return None
    if broken := diagnose_first_broken(references):
        return broken
    if registries and _DENIED.search(message):
        why = f"its imagePullSecrets are for {', '.join(registries)}, but the image is in {needed}"
        return Diagnosis(why, advice=f"Create a Secret with --docker-server={needed}, and add it to imagePullSecrets.")
    account = objects.get("serviceaccounts", pod["spec"].get("serviceAccountName") or "default", namespace_of(pod))
    if not references and account and account.get("imagePullSecrets"):
        why = f"its ServiceAccount {name_of(account)} got its imagePullSecrets after the pod was created"
        return Diagnosis(why, advice="Create the pod again.")
    return None


def _unused_pull_secret(pod: Document, objects: ClusterObjects) -> str:
    """Returns a Secret with credentials of registries that the pod does not use; "" if there is none."""
    used = {reference.get("name") for reference in pod["spec"].get("imagePullSecrets") or ()}
    secrets = objects.list_objects("secrets", namespace_of(pod))
    unused = [name_of(secret) for secret in secrets if secret.get("type") in DOCKER_KEYS]
    return next((name for name in unused if name not in used), "")


def _known_images(objects: ClusterObjects) -> set[str]:
    """Returns the images that nodes have, or that containers run."""
    stored = all_items([status_of(node) for node in objects.list_objects("nodes")], "images")
    names = [name for name in all_items(stored, "names") if "@" not in name]
    images = {name.removeprefix("docker.io/").removeprefix("library/") for name in names}
    for pod in objects.list_objects("pods"):
        statuses = status_of(pod).get("containerStatuses") or ()
        running = {status["name"] for status in statuses if status["state"].get("running")}
        images |= {container["image"] for container in pod["spec"]["containers"] if container["name"] in running}
    return images
