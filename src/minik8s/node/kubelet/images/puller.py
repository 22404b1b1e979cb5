"""Pulls the images of a pod, and checks that the pod may use images that are already on the node.

launcher.py calls it for each container, and for images that are mounted as volumes.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from itertools import chain, repeat

import msgspec

from minik8s.api.core_v1 import ConfigMap, Pod, Secret
from minik8s.api.syntax import image_names
from minik8s.api.syntax.duration import format_duration
from minik8s.client.events import NORMAL, WARNING, EventRecorder
from minik8s.kit.process.log import get_logger
from minik8s.kit.rootless.id_mappings import root_only_remedy
from minik8s.node.kubelet.images import pull_secrets
from minik8s.node.kubelet.images.pull_records import PullRecords
from minik8s.node.kubelet.images.pull_secrets import RegistryLogin
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.lifecycle.plan import PULL_ERROR
from minik8s.node.kubelet.runtime.cri import CriClient, CriError
from minik8s.node.kubelet.runtime.runtime_view import ImageView
from minik8s.node.kubelet.spec.configmap_secret_refs import ObjectReference
from minik8s.node.kubelet.spec.pod_containers import container_field_path, event_reference
from minik8s.wire.cri.api_pb2 import PodSandboxConfig

log = get_logger(__name__)

Read = Callable[[Pod, Collection[ObjectReference]], Awaitable[Mapping[ObjectReference, ConfigMap | Secret]]]
"""Returns the objects of a pod's namespace that exist. Raises LaunchError."""

_EXPLANATIONS_BY_REASON = {
    "RegistryUnavailable": "the registry is unavailable",
    "SignatureValidationFailed": "the signature validation failed",
}
"""Explanations of the errors that CRI defines: a runtime's message begins with their names."""

_UNKNOWN_OUTCOMES = ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED")
"""The codes of a failed call after which the image may have been pulled anyway."""

PROGRESS_S = (10.0, 20.0, 40.0, 80.0)
"""The intervals between events that report the progress of a pull; the last one repeats."""


class _ImageEvents(msgspec.Struct, frozen=True):
    """Records the events about one image of a pod. They are about `container`, or about the pod if it is empty."""

    recorder: EventRecorder
    pod: Pod
    container: str
    image: str

    def record(self, type_: str, reason: str, message: str) -> None:
        path = container_field_path(self.pod, self.container) if self.container else ""
        self.recorder.event(event_reference(self.pod), type_, reason, message, field_path=path)

    def record_pulled(self, view: ImageView, message: str) -> None:
        self.record(NORMAL, "Pulled", message)
        if self.container and view.has_only_root:  # No warning: many images need no other user.
            self.record(NORMAL, "OnlyRootUser", f"The image has no user but root on this node. {root_only_remedy()}")


class ImagePuller(msgspec.Struct, frozen=True):
    """Pulls the images of a node's pods, and checks that pods may use images that are already on the node."""

    cri: CriClient
    events: EventRecorder
    records: PullRecords | None  # None: the runtime stores no images, so there is nothing to protect
    read: Read
    progress_s: Sequence[float] = PROGRESS_S

    async def ensure_image(
        self,
        pod: Pod,
        image: str,
        policy: str,
        sandbox: PodSandboxConfig,
        container: str = "",
    ) -> str:
        """Makes an image available to a pod, and returns its id; "" if the runtime stores no images. Raises
        LaunchError.

        Events are about `container`, or about the pod if it is empty.
        """
        events = _ImageEvents(self.events, pod, container, image)
        _check_image_name(image, events)
        missing_secrets: list[str] = []
        try:
            logins = None
            # With the policy Always, the image counts as absent: an empty id.
            view = ImageView("") if policy == "Always" else await self.cri.image_status(image)
            if view.id:
                logins, missing_secrets = await self._read_registry_credentials(pod, image)
                if await self._may_use_present_image(image, view, logins):
                    message = f'Container image "{image}" already present on machine and can be accessed by the pod'
                    events.record_pulled(view, message)
                    return view.id

            if policy == "Never":
                message = f'Container image "{image}" is not present with pull policy of Never'
                events.record(WARNING, "ErrImageNeverPull", message)
                raise LaunchError("ErrImageNeverPull", message, image=image)

            events.record(NORMAL, "Pulling", f'Pulling image "{image}"')
            if logins is None:
                logins, missing_secrets = await self._read_registry_credentials(pod, image)
            return await self._pull_and_report(image, sandbox, logins, events)
        except CriError as error:
            reason, message = _waiting_reason_and_message(image, error.message)
            is_runtime_away = error.code == "UNAVAILABLE"
            if not is_runtime_away:
                self._report_missing_secrets(pod, missing_secrets)
                events.record(WARNING, "Failed", f'Failed to pull image "{image}": {error.message}')
                events.record(WARNING, "Failed", f"Error: {reason}")
            raise LaunchError(reason, message, is_passing=is_runtime_away, image=image) from error

    async def _may_use_present_image(self, image: str, view: ImageView, logins: Sequence[RegistryLogin]) -> bool:
        """Returns whether a pod with these logins may use an image that is on the node."""
        repository = pull_secrets.image_repository(image)
        if not self.records:
            return True
        return await asyncio.to_thread(self.records.allows_image_use, view.id, repository, logins, view.sources)

    async def _pull_and_report(
        self,
        image: str,
        sandbox: PodSandboxConfig,
        logins: Sequence[RegistryLogin],
        events: _ImageEvents,
    ) -> str:
        """Pulls an image, with events about the progress and the result. Returns the image's id. Raises CriError."""
        loop = asyncio.get_running_loop()
        started_at_s = loop.time()
        progress_reports = asyncio.create_task(self._report_progress(image, events))
        try:
            image_id = await self._pull_image(image, sandbox, logins)
        finally:
            progress_reports.cancel()
        elapsed_ms = round((loop.time() - started_at_s) * 1000)
        duration = format_duration(elapsed_ms * 10**6)

        view = await self.cri.image_status(image)
        message = f'Successfully pulled image "{image}" in {duration} ({duration} including waiting). '
        message += f"Image size: {view.size_bytes} bytes."
        events.record_pulled(view, message)
        return image_id

    async def _report_progress(self, image: str, events: _ImageEvents) -> None:
        """Reports the progress of a pull until cancelled."""
        for wait_s in chain(self.progress_s, repeat(self.progress_s[-1])):
            await asyncio.sleep(wait_s)
            with suppress(CriError):  # The pull itself reports the error.
                if progress := await self.cri.pull_progress(image):
                    log.info("pulling image", image=image, progress=progress)
                    events.record(NORMAL, "Pulling", f'Pulling image "{image}": {progress}')

    async def _pull_image(
        self,
        image: str,
        sandbox: PodSandboxConfig,
        logins: Sequence[RegistryLogin],
    ) -> str:
        """Pulls with the first login that works, or without credentials if there are none. Returns the image's id.
        Raises CriError.
        """
        attempts: Sequence[RegistryLogin | None] = logins or [None]
        repository = pull_secrets.image_repository(image)
        note = None
        if self.records and logins:
            present, _ = await self.cri.image_sizes_and_used_ids()
            note = await asyncio.to_thread(self.records.note_pull, repository, present)
        for number, login in enumerate(attempts, 1):
            try:
                image_id = await self.cri.pull_image(image, sandbox, login and login.auth)
            except CriError as error:
                if error.code in _UNKNOWN_OUTCOMES:
                    note = None  # It stays, because the image may have arrived.
                if number == len(attempts):
                    if self.records:
                        await asyncio.to_thread(self.records.remove_note, note)
                    raise
            else:
                if self.records:
                    await asyncio.to_thread(self.records.add, image_id, repository, login, note)
                return image_id
        raise AssertionError("the list of logins to try is never empty")

    async def _read_registry_credentials(self, pod: Pod, image: str) -> tuple[list[RegistryLogin], list[str]]:
        """Returns the credentials to try at the image's registry, and the missing Secrets. Raises LaunchError."""
        if not (references := pull_secrets.pull_secret_references(pod)):
            return [], []
        objects = await self.read(pod, references)
        missing = [reference.name for reference in references if reference not in objects]
        secrets = [secret for secret in objects.values() if isinstance(secret, Secret)]
        return pull_secrets.logins_for_image(image, secrets), missing

    def _report_missing_secrets(self, pod: Pod, names: Sequence[str]) -> None:
        if names:
            message = f"Unable to retrieve some image pull secrets ({', '.join(names)}); "
            message += "attempting to pull the image may not succeed."
            self.events.event(event_reference(pod), WARNING, "FailedToRetrieveImagePullSecret", message)


def _check_image_name(image: str, events: _ImageEvents) -> None:
    """Raises LaunchError if the name of an image cannot be parsed."""
    try:
        image_names.parse(image)
    except ValueError as error:
        message = f'Failed to apply default image tag "{image}": couldn\'t parse image name "{image}": {error}'
        events.record(WARNING, "InspectFailed", message)
        events.record(WARNING, "Failed", "Error: InvalidImageName")
        raise LaunchError("InvalidImageName", message) from error


def _waiting_reason_and_message(image: str, message: str) -> tuple[str, str]:
    """Returns the reason and message of a container that waits for an image."""
    reason = next((name for name in _EXPLANATIONS_BY_REASON if message.startswith(name)), "")
    if not reason:
        return PULL_ERROR, message
    return (
        reason,
        f"image pull failed for {image} because {_EXPLANATIONS_BY_REASON[reason]}{message.removeprefix(reason)}",
    )
