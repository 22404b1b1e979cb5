"""Asks the other machines of a control plane whether they have a majority, and whether this one is still a member."""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

from minik8s.cluster.clients.store_members import StoreCallError, call_any_member
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.known_members import with_known_members
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.kit.process.advice import advised_leave
from minik8s.wire.etcd import rpc_pb2

_ANSWER_S = 3.0


def removal_error(cluster: Cluster, directory: Path) -> str:
    """Return the error and its remedy if a majority says that this machine has no member; otherwise ""."""
    if any((directory / f"{name}.repair").exists() for name in cluster.store_names):
        return ""  # A repair removes the member for a while, and can only be repeated in a running cluster.
    members = agreed_members(cluster, directory, [member.client for member in cluster.others.values()])
    if members is None:
        return ""
    local_peer_urls = {cluster.store_url(f"{name}/peer") for name in cluster.store_names}
    is_member = any(local_peer_urls.intersection(member.peerURLs) for member in members)
    return "" if is_member else describe_removal(cluster, directory)


def describe_removal(cluster: Cluster, directory: Path) -> str:
    """Return the error for a machine that has no member of the store."""
    was_interrupted = cluster.changing or not cluster.store_names
    reason = "its join or leave was interrupted" if was_interrupted else "it was removed"
    return (
        f"this machine is not part of the control plane of cluster {cluster.name}, as {reason}. To use it again, run "
        f"{advised_leave(directory)}, then join"
    )


def missing_majority_error(cluster: Cluster, directory: Path) -> str:
    """Return which machines the store waits for, if it has no majority; otherwise ""."""
    others = [member.client for member in cluster.others.values()]
    if not others or agreed_members(cluster, directory, [*cluster.store_urls, *others]) is not None:
        return ""
    hosts = sorted({urlsplit(url).hostname or "" for url in others})
    return (
        f"the store has no majority of its {len(cluster.store_names) + len(others)} members: run minik8s up on the "
        f"other machines ({', '.join(hosts)})"
    )


def refuse_second_store(cluster: Cluster, directory: Path) -> None:
    """Raise ClusterError if the members that run on other machines are a majority without those of this one."""
    urls = [member.client for member in with_known_members(cluster, directory).others.values()]
    if not urls:
        return
    with ThreadPoolExecutor(len(urls)) as threads:
        answers = threads.map(lambda url: agreed_members(cluster, directory, [url]), urls)
        running = {url: answer for url, answer in zip(urls, answers, strict=True) if answer}
    if not running:
        return
    members = next(iter(running.values()))  # The lists are linearizable, so any one will do.
    voters = [member for member in members if not member.isLearner]
    if 2 * len(running) > len(voters):
        hosts = ", ".join(sorted({urlsplit(url).hostname or url for url in running}))
        raise ClusterError(
            f"the store's members at {hosts} have a majority, and would go on accepting writes as a second cluster. "
            "Nothing was changed: stop the cluster on those machines first"
        )


def agreed_members(cluster: Cluster, directory: Path, urls: Sequence[str]) -> list[rpc_pb2.Member] | None:
    """Return the members that a majority agrees on; None if no URL leads to one. All are asked at the same time."""
    if not urls:
        return None
    identity = ClusterCertificates(cluster, directory / "pki").store_client_identity()
    request = rpc_pb2.MemberListRequest(linearizable=True)

    def ask(url: str) -> list[rpc_pb2.Member] | None:
        try:
            response = call_any_member(
                [url], identity, "Cluster/MemberList", request, rpc_pb2.MemberListResponse, timeout_s=_ANSWER_S
            )
        except StoreCallError:
            return None
        return list(response.members)

    with ThreadPoolExecutor(len(urls)) as threads:
        return next((members for members in threads.map(ask, urls) if members), None)
