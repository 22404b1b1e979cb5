"""Lists the cluster's PersistentVolumes for host_path_setup.py, once for all the pods of a node that ask together."""

import asyncio
import math
from collections.abc import Sequence

import msgspec

from minik8s.api.core_v1 import PERSISTENTVOLUMES, PersistentVolume
from minik8s.api.errors import StatusError
from minik8s.api.volumes.volume_matching import LOCAL_DIRECTORY, PROVISIONED_BY, get_annotation
from minik8s.client.client import Client
from minik8s.node.kubelet.volumes.node_files import HostPathUse
from minik8s.node.kubelet.volumes.volume_placement import PathVolume
from minik8s.node.kubelet.volumes.volumes_by_path import VolumesByPath

_MODES_FOR_SEVERAL_NODES = frozenset({"ReadWriteMany", "ReadOnlyMany"})
_MODES_FOR_ONE_NODE = frozenset({"ReadWriteOnce", "ReadWriteOncePod"})
_HOST_KEYS = ("kubernetes.io/hostname", "metadata.name")
_RELEASED_PHASES = ("Released", "Failed")


class VolumeList(msgspec.Struct, frozen=True, kw_only=True):
    """The PersistentVolumes with a path."""

    by_path: VolumesByPath
    by_claim_uid: dict[str, PathVolume]  # also the released ones


class VolumeLister:
    """Keeps a node's last list of PersistentVolumes."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._volumes: VolumeList | None = None
        self._requests = 0  # how many were sent
        self._answered_request = 0  # the number of the request for `_volumes`
        self._begun_at_s = -math.inf  # when that request was sent
        self._error: StatusError | None = None  # of the last request

    async def read(self, reader: Client, *, age_s_max: float) -> VolumeList | None:
        """Returns a list that was requested after this call, or is younger than `age_s_max`. Raises StatusError.

        With an age of 0, it has every volume that existed at the call. None: the kubelet may not list volumes.
        """
        loop = asyncio.get_running_loop()
        earlier_requests = self._requests
        earlier_error = self._error
        async with self._lock:
            if self._answered_request > earlier_requests or loop.time() - self._begun_at_s < age_s_max:
                return self._volumes
            if self._error and self._error is not earlier_error:  # The pods must not wait for one timeout each.
                raise self._error
            self._requests += 1
            begun_at_s = loop.time()
            try:
                self._volumes = await _request(reader)
            except StatusError as error:
                self._error = error
                raise
            self._answered_request = self._requests
            self._begun_at_s = begun_at_s
            self._error = None
            return self._volumes


def path_volume_of(volume: PersistentVolume) -> PathVolume | None:
    """Returns None for a volume without a path, and for those of the cluster's provisioner, whose paths are unique."""
    spec = volume.spec
    source = spec.hostPath or (spec.local if get_annotation(volume, PROVISIONED_BY) != LOCAL_DIRECTORY else None)
    if source is None or spec.volumeMode == "Block" or "\0" in source.path:
        return None
    created = volume.metadata.creationTimestamp
    modes = spec.accessModes or ()
    is_released = volume.status is not None and volume.status.phase in _RELEASED_PHASES
    only_node = _only_node(volume) if spec.hostPath else ""  # A local volume is a disk of its node, and never moves.
    return PathVolume(
        name=volume.metadata.name,
        uid=volume.metadata.uid,
        path=HostPathUse(path=source.path).normalized_path,
        created_s=created.timestamp() if created else 0,
        claim_uid=(spec.claimRef.uid or "") if spec.claimRef else "",
        # Nobody may take over files that are about to be emptied.
        is_released=is_released and spec.persistentVolumeReclaimPolicy != "Recycle",
        allows_several_nodes=not _MODES_FOR_SEVERAL_NODES.isdisjoint(modes),
        is_for_one_node=not _MODES_FOR_ONE_NODE.isdisjoint(modes),
        only_node=only_node,
        is_per_node=spec.nodeAffinity is not None and not only_node,
    )


def _only_node(volume: PersistentVolume) -> str:
    """Returns the host that each term of a volume's nodeAffinity names; "" if it has none, or can match several."""
    affinity = volume.spec.nodeAffinity
    hosts = set()
    for term in affinity.required.nodeSelectorTerms if affinity and affinity.required else ():
        host = ""
        for requirement in [*(term.matchExpressions or []), *(term.matchFields or [])]:
            values = requirement.values or []
            if requirement.key in _HOST_KEYS and requirement.operator == "In" and len(values) == 1:
                host = values[0]
        hosts.add(host)
    return hosts.pop() if len(hosts) == 1 else ""


async def _request(reader: Client) -> VolumeList | None:
    try:
        response = await reader.list(PERSISTENTVOLUMES)
    except StatusError as error:
        if error.reason == "Forbidden":  # The API servers are of release 0.8.0 or earlier.
            return None
        raise
    return await asyncio.to_thread(_index, response.items)


def _index(volumes: Sequence[PersistentVolume]) -> VolumeList:
    with_path = [path_volume for volume in volumes if (path_volume := path_volume_of(volume))]
    by_claim_uid = {volume.claim_uid: volume for volume in with_path if volume.claim_uid}
    return VolumeList(by_path=VolumesByPath(with_path), by_claim_uid=by_claim_uid)
