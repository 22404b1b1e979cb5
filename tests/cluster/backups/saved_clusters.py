"""Saves the backup of a cluster that does not run, and builds the volumes in it."""

import asyncio
import json
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from minik8s.api.documents import Document
from minik8s.api.volumes.volume_matching import PROVISIONED_BY
from minik8s.cluster.backups import backup
from minik8s.cluster.backups.tar_process import VolumesError
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.record import PublishedPort
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import resolve_settings
from minik8s.kit.linux.node_mounts import NodeMount
from minik8s.store.backups import restore_member_data
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.cluster.factories import wanted
from tests.store.serving import serving

ERRORS: list[Exception] = []  # They keep their frames alive, as an error does that ends a command.


def volume(name: str, provisioner: str, phase: str = "Bound", node: str = "node-0") -> dict:
    spec = {"claimRef": {"namespace": "shop", "name": name}, "csi": {"driver": provisioner, "volumeHandle": name}}
    host = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [{"matchExpressions": [host]}]}}
    metadata = {"name": name, "annotations": {PROVISIONED_BY: provisioner}}
    return {"metadata": metadata, "spec": spec, "status": {"phase": phase}}


def saved(
    directory: Path,
    *files: Path,
    kept: int = 0,
    volumes: Sequence[Document] = (),
    mounts: Sequence[NodeMount] = (),
    published_ports: Sequence[PublishedPort] = (),
    objects: Mapping[str, Document] | None = None,
    **options,
) -> list[str]:
    """Save a cluster whose store has `kept` keys in each of the files; what was said."""
    cluster = resolve_settings(directory / "a", wanted(stores=1, engine="fake"))
    certificates = ClusterCertificates(cluster, directory / "a/pki")
    certificates.issue_all()
    reported = []

    async def main() -> None:
        async with serving(certificates.store_member_identity("store-0")) as (store, address):
            for number in range(kept):
                await store.put(rpc.PutRequest(key=b"/registry/minions/%d" % number).SerializeToString())
            stored = {f"persistentvolumes/{each['metadata']['name']}": each for each in volumes} | dict(objects or {})
            for key, document in stored.items():
                request = rpc.PutRequest(key=f"/registry/{key}".encode(), value=json.dumps(document).encode())
                await store.put(request.SerializeToString())
            ports = cluster.ports | {"store-0/client": int(address.rpartition(":")[2])}
            here = msgspec.structs.replace(
                cluster,
                ports=ports,
                engine="process" if volumes else "fake",
                mounts=list(mounts),
                published_ports=list(published_ports),
            )
            for file in files:
                try:
                    done = await asyncio.to_thread(
                        backup.save_backup,
                        here,
                        directory / "a",
                        file,
                        restore_member_data.check_backup,
                        has_volumes=bool(volumes),
                        **options,
                    )
                    reported.append(" ".join([str(done), *done.mounts]))
                except (ClusterError, VolumesError) as error:
                    ERRORS.append(error)
                    reported.append(str(error))

    asyncio.run(main())
    return reported
