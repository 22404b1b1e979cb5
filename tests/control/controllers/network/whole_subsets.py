"""The subsets of a Service computed anew from all its pods, with which tests compare the incremental ones."""

from collections.abc import Iterable

from minik8s.api.core_v1 import Pod, Service
from minik8s.api.documents import Document
from minik8s.control.controllers.network.endpoint_subsets import KINDS, ServiceAddresses, counts_within_limit


def subsets_of(service: Service, pods: Iterable[Pod]) -> list[Document]:
    """Returns the subsets with all addresses of the pods that the Service selects."""
    addresses = ServiceAddresses(service)
    for pod in pods:
        addresses.add(pod)
    subsets, _ = addresses.subsets(is_limited=False)
    return subsets


def truncate_addresses(subsets: Iterable[Document]) -> bool:
    """Reduces the addresses to the limit of one object, and returns whether some were removed."""
    subsets = list(subsets)
    counts = [{kind: len(subset.get(kind, ())) for kind in KINDS} for subset in subsets]
    kept_counts = counts_within_limit(counts)
    for subset, kept in zip(subsets, kept_counts, strict=True):
        for kind in KINDS:
            addresses = subset.pop(kind, [])[: kept[kind]]
            if addresses:
                subset[kind] = addresses
    return kept_counts != counts
