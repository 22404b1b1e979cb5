"""Decides how a delete request changes an object: it is removed, or marked with a deletionTimestamp. Pure.

Called by `pipeline`. Without finalizers and grace period, an object is removed at once. Otherwise it gets a
deletionTimestamp, which cannot be undone. It is removed when its grace period is over (for pods: when the kubelet
deletes it with a grace period of 0) and it has no finalizers. As BeforeDelete in k8s.io/apiserver/pkg/registry/rest,
and the deletion rules of its store.
"""

from datetime import UTC, datetime
from typing import Any

import msgspec

from minik8s.api import errors
from minik8s.control.apiserver.request.delete_options import FOREGROUND, ORPHAN, POLICIES, DeleteOptions
from minik8s.control.apiserver.resource import Document, Resource
from minik8s.kit.data.json_tree import deep_copy

# Kinds that orphan their dependents by default, because they are older than the garbage collector.
_ORPHANING = frozenset(("Job", "ReplicationController"))
_JOB_WARNING = (
    "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them or set "
    "propagationPolicy=Orphan to suppress this warning"
)


class DeletionDecision(msgspec.Struct, frozen=True):
    """The effect of a delete request on an object: unchanged, marked as being deleted, or removed."""

    document: Document
    is_gone: bool = False
    is_changed: bool = False


def delete_option_warnings(resource: Resource, options: DeleteOptions) -> list[str]:
    """Returns warnings about options that the client may not have intended."""
    is_silent = options.propagationPolicy is None and options.orphanDependents is None
    return [_JOB_WARNING] if resource.kind == "Job" and is_silent else []


def should_respond_202_accepted(options: DeleteOptions) -> bool:
    """Whether the response is 202 if the object still exists. As upstream, only with `orphanDependents: false`."""
    return options.orphanDependents is False


def check_preconditions(resource: Resource, document: Document, options: DeleteOptions) -> None:
    """Raises StatusError Conflict if the object does not match the preconditions of the request."""
    preconditions, metadata = options.preconditions, document["metadata"]
    if preconditions is None:
        return
    if preconditions.uid is not None and preconditions.uid != metadata["uid"]:
        why = (
            f"the UID in the precondition ({preconditions.uid}) does not match the UID in record ({metadata['uid']}). "
            "The object might have been deleted and then recreated"
        )
        raise errors.conflict(resource.kind, resource.group, metadata["name"], why)
    if preconditions.resourceVersion is not None and preconditions.resourceVersion != metadata["resourceVersion"]:
        why = (
            f"the ResourceVersion in the precondition ({preconditions.resourceVersion}) does not match the "
            f"ResourceVersion in record ({metadata['resourceVersion']}). The object might have been modified"
        )
        raise errors.conflict(resource.kind, resource.group, metadata["name"], why)


def decide_deletion(resource: Resource, document: Document, options: DeleteOptions, now_s: float) -> DeletionDecision:
    """Returns the effect of a delete request on an object."""
    if "deletionTimestamp" not in document["metadata"]:
        document = deep_copy(document)
        resource.prepare_delete(document)
    metadata = document["metadata"]
    grace_s = _grace_period_s(resource, document, options)
    finalizers = _finalizers_for_policy(resource.kind, metadata.get("finalizers") or [], options)
    is_deleting = "deletionTimestamp" in metadata
    if is_deleting and 0 < metadata.get("deletionGracePeriodSeconds", 0) <= grace_s:
        return DeletionDecision(document)
    if not finalizers and not _spec_finalizers(resource, document) and grace_s == 0:
        return DeletionDecision(_final_object_state(resource, document, now_s), is_gone=True)
    marked = deep_copy(document)
    marked["metadata"]["finalizers"] = finalizers
    if not finalizers:
        del marked["metadata"]["finalizers"]
    if not is_deleting:
        _mark_for_deletion(marked, now_s, grace_s)
        if resource.kind == "Namespace":
            del marked["metadata"]["deletionGracePeriodSeconds"]  # As upstream: namespaces have no grace period.
    elif grace_s < metadata.get("deletionGracePeriodSeconds", 0):
        _shorten_grace_period(marked["metadata"], grace_s, now_s)
    if resource.kind == "Namespace":
        marked.setdefault("status", {})["phase"] = "Terminating"
    return DeletionDecision(marked, is_changed=not is_deleting or marked != document)


def is_ready_for_removal(resource: Resource, document: Document) -> bool:
    """Whether an object that is being deleted has no finalizers or grace period left, so that this write removes it."""
    metadata = document["metadata"]
    return (
        "deletionTimestamp" in metadata
        and not metadata.get("finalizers")
        and not metadata.get("deletionGracePeriodSeconds")
        and not _spec_finalizers(resource, document)
    )


def _final_object_state(resource: Resource, document: Document, now_s: float) -> Document:
    """Returns the object for the response if it is removed at once.

    As upstream, a pod has a deletionTimestamp even then.
    """
    if resource.kind != "Pod":
        return document
    gone = deep_copy(document)
    if "deletionTimestamp" not in gone["metadata"]:
        _mark_for_deletion(gone, now_s, 0)
    elif gone["metadata"].get("deletionGracePeriodSeconds"):
        _shorten_grace_period(gone["metadata"], 0, now_s)
    return gone


def _mark_for_deletion(document: Document, now_s: float, grace_s: int) -> None:
    metadata = document["metadata"]
    metadata["deletionTimestamp"] = _format_timestamp(now_s + grace_s)
    metadata["deletionGracePeriodSeconds"] = grace_s
    if "generation" in metadata:
        metadata["generation"] += 1


def _shorten_grace_period(metadata: Document, grace_s: int, now_s: float) -> None:
    """Shortens the grace period of an object that is being deleted. As upstream, it does not end in the past."""
    marked_s = _parse_timestamp_s(metadata["deletionTimestamp"]) - metadata.get("deletionGracePeriodSeconds", 0)
    is_over = marked_s + grace_s < now_s
    metadata["deletionTimestamp"] = _format_timestamp(now_s if is_over else marked_s + grace_s)
    metadata["deletionGracePeriodSeconds"] = min(grace_s, 1) if is_over else grace_s


def _grace_period_s(resource: Resource, document: Document, options: DeleteOptions) -> int:
    """Returns the grace period: 0 except for pods that may be running."""
    if resource.kind != "Pod":
        return 0
    metadata, spec, status = document["metadata"], document.get("spec", {}), document.get("status", {})
    requested_s = options.gracePeriodSeconds
    if requested_s is not None and requested_s < 0:
        requested_s = 1  # as upstream: a negative grace is the shortest one
    if "deletionTimestamp" in metadata:  # Only a shorter period in the request changes the one that has begun.
        current_s: int = metadata.get("deletionGracePeriodSeconds", 0)
        return current_s if requested_s is None else min(requested_s, current_s)
    if not spec.get("nodeName") or status.get("phase") in ("Succeeded", "Failed"):
        return 0
    grace_s: int = spec.get("terminationGracePeriodSeconds", 30) if requested_s is None else requested_s
    return 1 if grace_s < 0 else grace_s


def _finalizers_for_policy(kind: str, finalizers: list[str], options: DeleteOptions) -> list[str]:
    """Returns the finalizers of the object after applying the propagation policy."""
    if options.orphanDependents is not None:
        policy = "Orphan" if options.orphanDependents else "Background"
    elif options.propagationPolicy is not None:
        policy = options.propagationPolicy
    elif kind in _ORPHANING and ORPHAN not in finalizers and FOREGROUND not in finalizers:
        policy = "Orphan"
    else:
        return list(finalizers)
    finalizer = POLICIES[policy]
    kept = [name for name in finalizers if name not in (ORPHAN, FOREGROUND) or name == finalizer]
    return [*kept, finalizer] if finalizer and finalizer not in kept else kept


def _spec_finalizers(resource: Resource, document: Document) -> list[str]:
    return document.get("spec", {}).get("finalizers") or [] if resource.kind == "Namespace" else []


def _format_timestamp(at_s: float) -> str:
    return datetime.fromtimestamp(at_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _parse_timestamp_s(text: Any) -> float:
    return datetime.fromisoformat(text).timestamp()
