"""Writes the data with which the store of a copy starts.

The objects do not pass through the API. So they keep their UIDs, times and statuses, and no controller ever sees a part
of them.
"""

import random
from collections.abc import Iterator
from pathlib import Path

from minik8s.api.documents import Document, name_of, namespace_of
from minik8s.cluster.directory.cluster import Cluster
from minik8s.control.apiserver import resources
from minik8s.control.apiserver.storage.stored_object import CLAIMS, ROOT, encode, object_key
from minik8s.control.apiserver.writes.ip_address_records import ip_address_objects_to_create
from minik8s.control.apiserver.writes.metadata import set_creation_metadata
from minik8s.kit.data import ids
from minik8s.kit.time.clock import SystemClock, timestamp
from minik8s.store.backups.restore_member_data import write_member_data
from minik8s.store.state import commands
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.tools.cluster_copy.copy_addresses import addressed_objects
from minik8s.tools.cluster_copy.copy_plan import CopyPlan
from minik8s.tools.cluster_copy.sources.contents import SourceKind, kind_of
from minik8s.wire.etcd.rpc_pb2 import PutRequest

_BUILT_IN = {SourceKind(resource.group, resource.kind): resource for resource in resources.STORED}
_WRITE_ID = "0"


def fill_store(plan: CopyPlan, cluster: Cluster, directory: Path) -> None:
    """Write the data of the store's members for a new cluster. Raises CopyError and OSError."""
    machine = StoreStateMachine()
    for key, value in _keys_and_values(plan, cluster, timestamp(SystemClock()), ids.system_random()):
        machine.apply(commands.PUT + PutRequest(key=key, value=value).SerializeToString())
    for member in cluster.initial_store_members:
        write_member_data(machine, directory / member)


def _keys_and_values(plan: CopyPlan, cluster: Cluster, now: str, rng: random.Random) -> Iterator[tuple[bytes, bytes]]:
    specs = [definition["spec"] for definition in plan.of_kind("CustomResourceDefinition")]
    plurals = {SourceKind(spec["group"], spec["names"]["kind"]): spec["names"]["plural"] for spec in specs}
    for document in addressed_objects(plan, cluster):
        kind = kind_of(document)
        resource = _BUILT_IN.get(kind)
        if resource is None:
            yield _custom_key(document, f"{kind.group}/{plurals[kind]}"), encode(document, _WRITE_ID)
            continue
        if "uid" not in document["metadata"]:
            set_creation_metadata(resource, document, now=now, rng=rng)
        key = object_key(resource, namespace_of(document), name_of(document))
        claims = resource.claims(document)
        yield key, encode(document, _WRITE_ID)
        yield from ((ROOT + f"{CLAIMS}{claim.name}".encode(), key) for claim in claims)
        for record in ip_address_objects_to_create(claims, now=now, rng=rng):
            yield record.key, encode(record.document, _WRITE_ID)


def _custom_key(document: Document, prefix: str) -> bytes:
    return ROOT + "/".join(filter(None, (prefix, namespace_of(document), name_of(document)))).encode()
