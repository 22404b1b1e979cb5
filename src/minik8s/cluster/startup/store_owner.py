"""Keeps a cluster from starting on an external etcd that has the objects of another one.

The launcher calls this before any component runs. The owner's UID is in a key below /registry/, so it is deleted
together with the objects. Objects without an owner belong to the cluster whose CA they publish.
"""

from functools import partial
from pathlib import Path
from time import sleep

import msgspec

from minik8s.cluster.clients.store_members import StoreAccessDenied, StoreCallError, call_any_member
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.identity import read_cluster_uid
from minik8s.cluster.startup.wait_until_ready import StartupError
from minik8s.kit.time.clock import SystemClock
from minik8s.wire.etcd import rpc_pb2

OWNER_KEY = b"/registry/cluster_owner"
_ALL_KEYS = rpc_pb2.RangeRequest(key=b"/registry/", range_end=b"/registry0", limit=1, keys_only=True)
_ROOT_CA_KEY = b"/registry/configmaps/kube-system/kube-root-ca.crt"
_CERTIFICATE = b"BEGIN CERTIFICATE"
_RETRY_S = 0.2


class StoreOccupancy(msgspec.Struct, frozen=True, kw_only=True):
    """What an etcd has below /registry/. A value is empty if its key does not exist."""

    has_keys: bool
    owner: bytes = b""  # the UID and the name of a cluster, separated by a space
    root_ca_config_map: bytes = b""


def other_owner(occupancy: StoreOccupancy, uid: str, ca_certificate: bytes, *, is_new: bool) -> str:
    """Return a description of the other cluster whose keys the store has; "" if this one may use the store."""
    if occupancy.owner:
        owner_uid, _, name = occupancy.owner.decode(errors="replace").partition(" ")
        return "" if owner_uid == uid else f"another cluster, which was created as {name!r}"
    if not occupancy.has_keys:
        return ""
    published = occupancy.root_ca_config_map  # It shows no certificate if it is encrypted.
    has_other_ca = _CERTIFICATE in published and not all(line in published for line in ca_certificate.splitlines())
    return "another cluster" if is_new or has_other_ca else ""


def claim_store(cluster: Cluster, directory: Path, wait_s: float, *, is_new: bool) -> None:
    """Record the cluster as the owner of its external store. Raises StartupError if that is another cluster's."""
    certificates = ClusterCertificates(cluster, directory / "pki")
    ca_file, _ = certificates.ca_certificate_and_key()
    uid = read_cluster_uid(cluster, directory)
    transact = partial(_transact, cluster, certificates, SystemClock().monotonic_s() + wait_s)

    reads = [_ALL_KEYS, rpc_pb2.RangeRequest(key=OWNER_KEY), rpc_pb2.RangeRequest(key=_ROOT_CA_KEY)]
    read_all = rpc_pb2.TxnRequest(success=[rpc_pb2.RequestOp(request_range=read) for read in reads])
    has_no_owner = rpc_pb2.Compare(key=OWNER_KEY, target=rpc_pb2.Compare.VERSION, version=0)
    put = rpc_pb2.RequestOp(request_put=rpc_pb2.PutRequest(key=OWNER_KEY, value=f"{uid} {cluster.name}".encode()))
    while True:  # A second turn finds the cluster that was faster.
        keys, owner, root_ca = (response.response_range.kvs for response in transact(read_all).responses)
        occupancy = StoreOccupancy(
            has_keys=bool(keys),
            owner=owner[0].value if owner else b"",
            root_ca_config_map=root_ca[0].value if root_ca else b"",
        )
        if other := other_owner(occupancy, uid, ca_file.read_bytes(), is_new=is_new):
            raise StartupError(_refusal(cluster, other, is_new=is_new))
        if owner or transact(rpc_pb2.TxnRequest(compare=[has_no_owner], success=[put])).succeeded:
            return


def _refusal(cluster: Cluster, other: str, *, is_new: bool) -> str:
    etcdctl = f"etcdctl --endpoints {','.join(cluster.store_urls)}"
    problem = f"the etcd at {','.join(cluster.store_urls)} has the objects of {other}, and nothing was written to it"
    if is_new:
        return f"{problem}. Use another etcd, or delete all these objects for good: {etcdctl} del --prefix /registry/"
    return (
        f"{problem}. Check --store-endpoints. If {cluster.name} is a copy of that cluster, and shall take its place: "
        f"{etcdctl} del {OWNER_KEY.decode()}"
    )


def _transact(
    cluster: Cluster, certificates: ClusterCertificates, deadline_s: float, request: rpc_pb2.TxnRequest
) -> rpc_pb2.TxnResponse:
    """Send a transaction, and repeat it until the deadline, as the etcd may be starting, too."""
    clock = SystemClock()
    identity = certificates.store_client_identity()
    while True:
        try:
            response: rpc_pb2.TxnResponse = call_any_member(
                cluster.store_urls, identity, "KV/Txn", request, rpc_pb2.TxnResponse
            )
        except StoreCallError as error:
            if isinstance(error, StoreAccessDenied) or clock.monotonic_s() > deadline_s:
                raise StartupError(f"the etcd in --store-endpoints cannot be used: {error}") from error
            sleep(_RETRY_S)
        else:
            return response
