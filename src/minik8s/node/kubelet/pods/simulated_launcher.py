"""Starts pods on a simulated node: checks all that could prevent a start, but creates no files that are not checked.

Creating and deleting files would be most of the work for a pod, and no program would read them.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from minik8s.api.core_v1 import Container, PersistentVolume, Pod
from minik8s.client.events import WARNING
from minik8s.node.kubelet.devices.claim_preparation import reserved_claims
from minik8s.node.kubelet.images.puller import ImagePuller
from minik8s.node.kubelet.pods import cri_configs
from minik8s.node.kubelet.pods.launcher import PodLauncher
from minik8s.node.kubelet.pods.simulated_pods import (
    describe_ignore_missing_setting,
    ignores_missing_references,
    is_api_access_volume,
    without_api_access_volumes,
)
from minik8s.node.kubelet.runtime.runtime_view import PodView
from minik8s.node.kubelet.spec import env
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError
from minik8s.node.kubelet.spec.pod_containers import all_containers, event_reference
from minik8s.node.kubelet.volumes import claim_volumes, volumes
from minik8s.node.kubelet.volumes.used_volumes import without_unused_volumes


class SimulatedLauncher(PodLauncher, frozen=True):
    """A Launcher for containers that run no programs."""

    async def set_up_volumes(self, pod: Pod, pod_ips: Sequence[str] = (), *, is_refresh: bool = False) -> None:
        """As `PodLauncher`. Volumes with a ServiceAccount's token are only checked, and only before the start."""
        if not is_refresh:
            await self._check_api_access_volumes(without_unused_volumes(pod), pod_ips)
        pod = without_api_access_volumes(pod)
        assert pod.spec is not None
        if not all(volume.emptyDir for volume in pod.spec.volumes or ()):
            await super().set_up_volumes(pod, pod_ips, is_refresh=is_refresh)

    async def run_sandbox(self, pod: Pod, attempt: int) -> None:
        """As `PodLauncher`. An event names the missing objects that the pod starts without."""
        if ignores_missing_references(pod):
            await self._report_missing_objects(without_api_access_volumes(pod))
        await super().run_sandbox(pod, attempt)

    async def with_termination_messages(self, pod: Pod, view: PodView) -> PodView:
        """As `PodLauncher`. Only the log can provide a message."""
        if any(each.terminationMessagePolicy == "FallbackToLogsOnError" for each in all_containers(pod)):
            return await super().with_termination_messages(pod, view)
        return view

    async def clean_up(self, pod: Pod) -> None:
        """As `PodLauncher`. Most pods have no files."""
        assert pod.metadata is not None
        self.tokens.forget_pod(pod.metadata.uid or "")
        if (
            self.pod_directory(pod.metadata.uid or "").exists()
            or cri_configs.log_directory(self.logs_directory, pod).exists()
        ):
            await super().clean_up(pod)

    async def _check_api_access_volumes(self, pod: Pod, pod_ips: Sequence[str]) -> None:
        """Requests the tokens of the pod's automatic volumes, and reads the cluster's CA. Raises LaunchError."""
        assert pod.spec is not None
        for volume in filter(is_api_access_volume, pod.spec.volumes or ()):
            alone = replace(pod, spec=replace(pod.spec, volumes=[volume]))
            objects, tokens = (
                await self.read_referenced_objects(pod, volumes.referenced_objects(alone)),
                await self._request_volume_tokens(alone),
            )
            try:
                volumes.volume_files(pod, volume, objects, tokens, self._field_ref_addresses(pod_ips))
            except ContainerConfigError as error:
                message = f'MountVolume.SetUp failed for volume "{volume.name}": {error}'
                raise self._report_mount_failure(pod, volumes.VolumeError(message)) from error

    async def _report_missing_objects(self, pod: Pod) -> None:
        """Emits an event that lists the missing objects that a pod starts without. Raises LaunchError."""
        references = volumes.referenced_objects(without_unused_volumes(pod)).union(
            *map(env.referenced_objects, all_containers(pod))
        )
        if missing := sorted(map(str, references - (await self.read_referenced_objects(pod, references)).keys())):
            message = f"starting without {', '.join(missing)}, because of {describe_ignore_missing_setting(pod)}"
            self.events.event(event_reference(pod), WARNING, "MissingIgnored", message)

    async def _prepare_devices(self, pod: Pod) -> None:
        await reserved_claims(self.client, pod)

    async def _container_environment(self, pod: Pod, container: Container, pod_ips: Sequence[str]) -> dict[str, str]:
        return (
            await super()._container_environment(pod, container, pod_ips) if container.env or container.envFrom else {}
        )

    async def _volume_mounts_and_devices(
        self, pod: Pod, container: Container, variables: Mapping[str, str], images: Mapping[str, str]
    ) -> tuple[list[volumes.DirectoryMount], list[volumes.BlockDevice]]:
        if not volumes.has_mounts_that_can_fail(container):
            return [], []
        return await super()._volume_mounts_and_devices(without_api_access_volumes(pod), container, variables, images)

    async def _hosts_and_termination_mounts(
        self, pod: Pod, container: Container, attempt: int, pod_ips: Sequence[str]
    ) -> list[volumes.DirectoryMount]:
        return []

    def _volume_with_node_source(self, pod: Pod, volume: PersistentVolume) -> PersistentVolume:
        assert pod.metadata is not None
        return claim_volumes.simulated_volume(volume, self.pod_directory(pod.metadata.uid or ""))

    @property
    def _image_puller(self) -> ImagePuller:
        return ImagePuller(self.cri, self.events, None, self.read_referenced_objects)

    @property
    def _runtime_logs_directory(self) -> Path | None:
        return None
