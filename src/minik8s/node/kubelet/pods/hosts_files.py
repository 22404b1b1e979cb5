"""Writes the /etc/hosts of pods when a container starts, and updates the Services in it if it lists any.

The file is mounted into containers, so it is changed in place: containers would not see a new file of the same name.
"""

import asyncio
import errno
from asyncio import sleep
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from minik8s.api.core_v1 import Container, Pod, Service
from minik8s.api.discovery_v1 import EndpointSlice
from minik8s.kit.process.log import get_logger
from minik8s.node.kubelet.spec import hosts
from minik8s.node.kubelet.spec.dns import ClusterDns, uses_cluster_dns
from minik8s.node.kubelet.volumes.volumes import DirectoryMount

log = get_logger(__name__)

BATCH_S = 0.1  # changes within this time are written together
FILE_BYTES_MAX = 32 << 20  # Containers can write to the file, and the kubelet reads it whole.
_HOST_FILE = Path("/etc/hosts")


@dataclass(slots=True)
class EtcHostsWriter:
    """Writes the /etc/hosts files of a node's pods, and updates the Services in them.

    `home` returns the directory of a pod by its uid.
    """

    cluster: ClusterDns
    services: Callable[[], Iterable[Service]]
    slices: Callable[[], Iterable[EndpointSlice]]
    home: Callable[[str], Path]
    _changed: asyncio.Event = field(default_factory=asyncio.Event)
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)

    async def write_file_and_get_mounts(
        self, pod: Pod, container: Container, pod_ips: Sequence[str]
    ) -> list[DirectoryMount]:
        """Writes the pod's hosts file, and returns its mount.

        No mount is returned if the container mounts something else there. Raises OSError.
        """
        if any(mount.mountPath.rstrip("/") in ("", "/etc", hosts.PATH) for mount in container.volumeMounts or ()):
            return []
        host_file = await asyncio.to_thread(_read_hosts_file, _HOST_FILE) if pod.spec.hostNetwork else ""
        text = hosts.hosts_file(pod, pod_ips, self.cluster.domain, host_file)
        if self._needs_service_entries(pod):
            text = hosts.replace_services_section(text, self._services_section(pod))
        elif pod.spec.hostNetwork:  # Its default dnsPolicy leads to the node's resolver, which lacks these names.
            text = text.rstrip("\n") + "\n" + self._extra_lines()
        path = self._hosts_file_path(pod.metadata.uid)
        path.parent.mkdir(parents=True, exist_ok=True)
        async with self._lock:
            await asyncio.to_thread(_write_in_place, path, text)
        return [DirectoryMount(hosts.PATH, str(path), readonly=False)]

    def on_services_changed(self, type_: str, old: object, new: object) -> None:
        """Handles changes of Services from an informer."""
        self._changed.set()

    async def run(self, pods: Callable[[], Iterable[Pod]]) -> None:
        """Updates the hosts files of all `pods` whenever Services change, until cancelled."""
        while True:
            await self._changed.wait()
            await sleep(BATCH_S)
            self._changed.clear()
            sections: dict[str, str] = {}  # by namespace
            for pod in pods():
                if self._needs_service_entries(pod):
                    namespace = pod.metadata.namespace
                    if not sections.get(namespace):
                        sections[namespace] = self._services_section(pod)
                    await self._refresh_hosts_file(pod.metadata.uid, sections[namespace])

    async def remove_services(self, uids: Iterable[str]) -> None:
        """Removes the Services that a kubelet with other flags has written for these pods. They would go stale."""
        for uid in uids:
            await self._refresh_hosts_file(uid, "")

    async def _refresh_hosts_file(self, uid: str, section: str) -> None:
        async with self._lock:
            try:
                await asyncio.to_thread(_rewrite_services_section, self._hosts_file_path(uid), section)
            except FileNotFoundError:
                pass  # not started yet, or deleted
            except OSError as error:
                log.warning("hosts file not refreshed", path=str(self._hosts_file_path(uid)), error=error.strerror)
            except Exception:
                log.error("unexpected error of a hosts file", path=str(self._hosts_file_path(uid)), exc_info=True)

    def _needs_service_entries(self, pod: Pod) -> bool:
        return self.cluster.has_hosts_file and uses_cluster_dns(pod)

    def _services_section(self, pod: Pod) -> str:
        section = hosts.services_section(pod.metadata.namespace, self.services(), self.slices(), self.cluster.domain)
        return section + self._extra_lines()

    def _extra_lines(self) -> str:
        return "".join(f"{ip}\t{name}\n" for name, ip in self.cluster.extra_hosts)

    def _hosts_file_path(self, uid: str) -> Path:
        return self.home(uid) / "etc-hosts"


def _read_hosts_file(path: Path) -> str:
    try:
        return path.read_text(errors="surrogateescape")
    except FileNotFoundError:
        return ""


def _write_in_place(path: Path, text: str) -> None:
    """Writes in place, so that readers never see an empty file."""
    path.touch()
    path.chmod(0o644)  # Containers may run as any user.
    with path.open("r+b") as file:
        file.write(text.encode(errors="surrogateescape"))
        file.truncate()


def _rewrite_services_section(path: Path, section: str) -> None:
    if path.stat().st_size > FILE_BYTES_MAX:
        raise OSError(errno.EFBIG, "a container has made it too large")
    before = path.read_text(errors="surrogateescape")
    after = hosts.replace_services_section(before, section)
    if after != before:
        _write_in_place(path, after)
