"""Three nodes of one machine, with the kubelet's real code for volumes on real files, and a model of all the rest.

A container is a flag, and the API is two dictionaries. The releases 0.7.0 and 0.8.0 are modelled by the directory that
they gave to a pod.
"""

import asyncio
import hashlib
import os
import shutil
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec

from minik8s.api import errors
from minik8s.api.core_v1 import PERSISTENTVOLUMECLAIMS, PODS, PersistentVolume, PersistentVolumeClaim, Pod
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.pods import holder_wait, volume_setup
from minik8s.node.kubelet.pods.launch_context import LaunchContext
from minik8s.node.kubelet.volumes.claim_volumes import claim_link
from minik8s.node.kubelet.volumes.host_path_records import HostPathRecords
from minik8s.node.kubelet.volumes.node_files import HostPathUse, NodeFiles
from tests.helpers.factories import make_pod

NODES = ("node-0", "node-1", "node-2")
RELEASES = ("0.7.0", "0.8.0", "current")


@dataclass(eq=False)
class Claim:
    """A claim with its volume."""

    name: str
    uid: str
    path: Path
    mode: str
    release: str  # under which it was created
    created_s: int
    only_node: str = ""  # of its nodeAffinity
    is_on_linux: bool = False  # Its nodeAffinity matches all nodes.
    other_modes: tuple[str, ...] = ()  # that its volume also lists
    is_released: bool = False
    bindings: int = 1  # how many claims its volume has had

    def volume(self) -> PersistentVolume:
        created = datetime.fromtimestamp(self.created_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        spec: dict[str, Any] = {"hostPath": {"path": str(self.path)}, "accessModes": [self.mode, *self.other_modes]}
        spec["claimRef"] = {"namespace": "default", "name": self.name, "uid": f"{self.uid}-{self.bindings}"}
        if self.only_node or self.is_on_linux:
            key, value = ("hostname", self.only_node) if self.only_node else ("os", "linux")
            term = {"matchExpressions": [{"key": f"kubernetes.io/{key}", "operator": "In", "values": [value]}]}
            spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
        status = {"phase": "Released" if self.is_released else "Bound"}
        metadata = {"name": self.name, "uid": f"volume-{self.uid}", "creationTimestamp": created}
        return msgspec.convert({"metadata": metadata, "spec": spec, "status": status}, PersistentVolume)

    def claim(self) -> PersistentVolumeClaim:
        metadata = {"name": self.name, "namespace": "default", "uid": f"{self.uid}-{self.bindings}"}
        document = {
            "metadata": metadata | {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
            "spec": {"accessModes": [self.mode], "volumeName": self.name},
            "status": {"phase": "Bound"},
        }
        return msgspec.convert(document, PersistentVolumeClaim)


@dataclass(eq=False)
class Writer:
    """A pod with one container, which mounts a claim."""

    name: str
    claim: Claim
    node: str
    state: str = "living"  # in the API; or "terminating", or "deleted"
    known_state: str = ""  # to its kubelet; "": the kubelet has not seen the pod
    is_running: bool = False
    directory: Path | None = None  # that its container has, or has last had
    release: str = ""  # that has last started its container
    is_read_only: bool = False
    generation: int = 0  # Pods of a StatefulSet use a name again.

    @property
    def uid(self) -> str:
        return f"{self.name}.{self.generation}"

    def pod(self, state: str) -> Pod | None:
        if state in ("", "deleted"):
            return None
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "db", "uid": self.claim.uid, "controller": True}
        metadata: dict[str, Any] = {"uid": self.uid, "ownerReferences": [owner]}
        if state == "terminating":
            metadata["deletionTimestamp"] = "2030-01-01T00:00:00Z"
        volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": self.claim.name}}]
        container = {"volumeMounts": [{"name": "v", "mountPath": "/v", "readOnly": self.is_read_only}]}
        return make_pod(self.name, container=container, metadata=metadata, spec={"volumes": volumes})


@dataclass
class Pause:
    """Freezes a kubelet after some steps, while it has the answer of the last one in hand."""

    steps_left: int
    has_begun: asyncio.Event = field(default_factory=asyncio.Event)
    has_ended: asyncio.Event = field(default_factory=asyncio.Event)


@dataclass
class Machine:
    """The state of the cluster in `directory`."""

    directory: Path
    release: str
    now_s: int = 1000
    claims: dict[str, Claim] = field(default_factory=dict)
    writers: list[Writer] = field(default_factory=list)
    events: list[tuple[str, str, str]] = field(default_factory=list)  # the pod's UID, the reason and the message
    annotations: dict[str, str] | None = None  # of the last event
    kubelets: dict[str, LaunchContext] = field(default_factory=dict)  # those that run
    lists: int = 0  # how often the kubelets have listed the volumes
    cut_nodes: set[str] = field(default_factory=set)
    pauses: dict[str, "Pause"] = field(default_factory=dict)  # by node

    def start_kubelet(self, node: str) -> None:
        """Starts a kubelet, which remembers nothing of the one before it."""
        files = self._files(node)
        files.root.mkdir(exist_ok=True)
        HostPathRecords(files.root).begin(self.now_s)
        if self.release != "current":
            (files.root / "host-paths/placements").unlink()
        (files.root / "pods").mkdir(exist_ok=True)
        api: Any = _Api(self, node)
        unused: Any = None
        self.kubelets[node] = LaunchContext(
            cri=api, client=api, volume_reader=api, events=api, tokens=unused, services=list, hosts=unused,
            resolv_conf=None, root=files.root, node_ips=("127.0.0.1",), allocatable={}, host=unused, runtime=unused,
            files=files, find_pod=self._find_known_pod, find_running_pod=self.find_running_pod,
        )  # fmt: skip

    def remove_node(self, node: str) -> None:
        """Stops the node's containers and its kubelet. Its records and its files of volumes stay."""
        self.kubelets.pop(node, None)
        shutil.rmtree(self._files(node).root / "pods", ignore_errors=True)
        self.writers = [writer for writer in self.writers if writer.node != node]

    def remove_pod(self, writer: Writer) -> None:
        shutil.rmtree(self._home(writer), ignore_errors=True)
        self.writers.remove(writer)

    async def start_container(self, writer: Writer) -> bool:
        """Returns whether the kubelet has started the pod's container."""
        pod = writer.pod(writer.known_state)
        assert pod is not None
        link = claim_link(self._home(writer), "v")
        if self.release == "current":
            kubelet = self.kubelets[writer.node]
            try:
                await volume_setup.ensure_mounted(kubelet, pod, pod.spec.containers[0], ())
                async with holder_wait.starting_container(kubelet, pod, pod.spec.containers[0]):
                    await self.take_step(writer.node)
                    writer.is_running = True
            except LaunchError:
                return False
        else:
            link.parent.mkdir(parents=True, exist_ok=True)
            link.unlink(missing_ok=True)
            link.symlink_to(self._directory_in_earlier_release(writer))
            writer.is_running = True
        writer.directory = link.readlink()
        return True

    async def refresh_volumes(self, writer: Writer) -> None:
        pod = writer.pod(writer.known_state)
        if self.release == "current" and pod:
            await volume_setup.set_up_volumes(self.kubelets[writer.node], pod, pod.spec.volumes, (), is_refresh=True)

    async def take_step(self, node: str) -> None:
        """Waits if the node's kubelet is paused at this step."""
        if pause := self.pauses.get(node):
            pause.steps_left -= 1
            if pause.steps_left == 0:
                pause.has_begun.set()
                await pause.has_ended.wait()

    def linked_directory(self, writer: Writer) -> Path | None:
        """Returns the directory that the kubelet has set up for a pod."""
        link = claim_link(self._home(writer), "v")
        return link.readlink() if link.is_symlink() else None

    def find_writer(self, uid: str) -> Writer | None:
        return next((writer for writer in self.writers if writer.uid == uid), None)

    def find_running_pod(self, node: str, uid: str) -> str:
        writer = self.find_writer(uid)
        return f"default/{writer.name}" if writer and writer.is_running and writer.node == node else ""

    def _find_known_pod(self, uid: str) -> Pod | None:
        writer = self.find_writer(uid)
        return writer.pod(writer.known_state) if writer else None

    def _files(self, node: str) -> NodeFiles:
        return NodeFiles(self.directory / f"kubelet-{node}", self.directory / f"volumes/host-paths-{node}")

    def _home(self, writer: Writer) -> Path:
        return self._files(writer.node).root / "pods" / writer.uid

    def _directory_in_earlier_release(self, writer: Writer) -> Path:
        path = writer.claim.path
        use = HostPathUse(path=str(path), type="DirectoryOrCreate", volume_created_s=writer.claim.created_s)
        own = self._files(writer.node)
        if self.release == "0.7.0" or writer.claim.only_node or writer.claim.is_on_linux or path.exists():
            return own.locate(use, print)

        nodes = [self._files(node) for node in NODES]
        marked = ([node for node in nodes if _mark(node, each).exists()] for each in (path, *path.parents))
        candidates = next(filter(None, marked), nodes)
        existing = [node for node in candidates if node.own_path(path).exists()]
        with_files = [node for node in existing if any(node.own_path(path).iterdir())]
        if with_files:
            chosen = own if own in with_files else with_files[0]
        else:
            chosen = max(existing, key=lambda node: node.own_path(path).stat().st_mtime_ns, default=own)
        directory = chosen.locate(use, print)
        for node in {chosen, *existing}:
            _mark(node, path).parent.mkdir(exist_ok=True)
            _mark(node, path).touch()
        return directory


def _mark(node: NodeFiles, path: Path) -> Path:
    return node.directory / ".persistent-volumes" / hashlib.sha256(os.fsencode(path)).hexdigest()


class _Api:
    """The API server, the runtime and the recorder of events, as one kubelet sees them."""

    def __init__(self, machine: Machine, node: str) -> None:
        self._machine = machine
        self._node = node

    async def get(self, kind: Any, name: str, *, namespace: str = "") -> Any:
        self._check_connection()
        if kind is PODS:
            pods = (writer.pod(writer.state) for writer in self._machine.writers if writer.name == name)
            found = next(filter(None, pods), None)
        else:
            claim = self._machine.claims.get(name)
            found = claim and (claim.claim() if kind is PERSISTENTVOLUMECLAIMS else claim.volume())
        await self._machine.take_step(self._node)
        if not found:
            raise errors.not_found(kind.plural, "", name)
        return found

    async def list(self, kind: Any) -> Any:
        self._check_connection()
        self._machine.lists += 1
        volumes = [claim.volume() for claim in self._machine.claims.values()]
        await self._machine.take_step(self._node)
        return SimpleNamespace(items=volumes)

    async def pod_view(self, uid: str) -> Any:
        _, _, name = self._machine.find_running_pod(self._node, uid).partition("/")
        await self._machine.take_step(self._node)
        container = SimpleNamespace(state="running" if name else "exited")
        return SimpleNamespace(namespace="default", name=name, containers=[container])

    def event(
        self, pod: Any, type_: str, reason: str, message: str, *, field_path: str = "", annotations: Any = None
    ) -> None:
        self._machine.events.append((pod.metadata.uid, reason, message))
        self._machine.annotations = annotations

    def _check_connection(self) -> None:
        if self._node in self._machine.cut_nodes:
            raise errors.service_unavailable("the node is cut off")
