"""Reads the objects of a namespace or a cluster, asks about each of them, and returns the `survey`.

Every object whose status shows trouble gets the same checks as with `minik8s why KIND/NAME`. Of the others, only a
limited number do, because those checks read logs and open connections.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial

import msgspec

from minik8s.api.core_v1 import NAMESPACES
from minik8s.api.documents import namespace_of
from minik8s.kit.time.clock import MachineClock
from minik8s.kubectl.connection.errors import CommandError, ServerStatusError
from minik8s.kubectl.connection.session import CommandContext
from minik8s.tools.why.cluster_objects import LOGS, RESOURCES, ClusterObjects
from minik8s.tools.why.diagnosis_runner import (
    IndexedObjects,
    build_redactor,
    examine_and_request,
    read_and_diagnose,
    redact_answer,
)
from minik8s.tools.why.observations import CONNECTIONS, LISTENERS
from minik8s.tools.why.observer import NetworkObserver
from minik8s.tools.why.survey import EntryLevel, Survey, SurveyAnswer, group_by_cause
from minik8s.tools.why.survey_subjects import CLUSTER_WIDE, NAMESPACED, SLICES, SurveySubject, find_subjects

_SETTLED_MAX = 60
_POD_VISITS_MAX = 4000  # The checks of one object can look at each pod, so fewer get them in a large cluster.


class PodsNotListed(CommandError):
    """The pods cannot be read, so a survey would say next to nothing."""


def survey_cluster(
    kubectl: CommandContext, namespace: str, *, may_connect: bool | None = None, now_s: float | None = None
) -> Survey:
    """Returns what is broken in a namespace, or in the cluster if it is empty. Raises CommandError.

    For `may_connect`, see NetworkObserver.
    """
    now_s = MachineClock().now_s() if now_s is None else now_s
    _require_namespace(kubectl, namespace)
    known = IndexedObjects()
    resources = [*(() if namespace else CLUSTER_WIDE), *NAMESPACED, *_custom_resources(kubectl, namespace)]
    unreadable = [
        resource
        for resource in (*resources, SLICES, "events")
        if not read_and_diagnose(kubectl, partial(_is_readable, resource, namespace), known)
    ]
    if "pods" in unreadable:
        raise PodsNotListed(f"cannot list the pods of {f'namespace {namespace}' if namespace else 'all namespaces'}")
    readable = [resource for resource in resources if resource not in unreadable]
    subjects = read_and_diagnose(
        kubectl, lambda objects: list(find_subjects(readable, namespace, objects, now_s=now_s)), known
    )

    settled = [subject for subject in subjects if subject.is_settled and subject.has_further_checks]
    pod_count = len(known.objects.list_objects("pods", namespace))
    skipped = {subject.key for subject in settled[min(_SETTLED_MAX, _POD_VISITS_MAX // max(1, pod_count)) :]}
    observer = NetworkObserver(kubectl, may_connect)
    answers = [
        SurveyAnswer(subject, examine_and_request(kubectl, subject.resource, subject.document, known, observer))
        for subject in subjects
        if not subject.is_settled or (subject.has_further_checks and subject.key not in skipped)
    ]
    entries = group_by_cause(_redacted_complaints(kubectl, answers, known), now_s=now_s)

    not_checked = [f"{', '.join(unreadable)}, which cannot be listed"] if unreadable else []
    if skipped:
        not_checked.append(f"anything but the status of {len(skipped)} objects that report no trouble")
    return Survey(
        namespace=namespace,
        problems=entries[EntryLevel.PROBLEM],
        unclear=entries[EntryLevel.UNCLEAR],
        notes=entries[EntryLevel.NOTE],
        checked=tuple(_describe_checks(subjects, answers, known, namespace)),
        not_checked=tuple(not_checked),
        is_partial=bool(not_checked),
    )


def _require_namespace(kubectl: CommandContext, namespace: str) -> None:
    """Nothing is broken in a namespace that does not exist, which would hide a typing error."""
    try:
        if namespace:
            kubectl.rest.get(NAMESPACES.path(namespace))
    except ServerStatusError as failure:
        if failure.reason != "Forbidden":
            raise


def _is_readable(resource: str, namespace: str, objects: ClusterObjects) -> bool:
    return objects.is_readable(resource, namespace)


def _custom_resources(kubectl: CommandContext, namespace: str) -> list[str]:
    """Returns the resources of groups that are not built in. Those that cannot be watched are only computed."""
    built_in_groups = {resource.partition(".")[2] for resource in RESOURCES.values()}
    return [
        resource.full_name
        for resource in kubectl.discovery.preferred_resources()
        if resource.group not in built_in_groups and "watch" in resource.verbs
        if resource.is_namespaced or not namespace
    ]


def _redacted_complaints(
    kubectl: CommandContext, answers: Sequence[SurveyAnswer], known: IndexedObjects
) -> list[SurveyAnswer]:
    complaints = [answer for answer in answers if not answer.diagnosis.is_healthy]
    if not complaints:
        return []
    namespaces = {namespace_of(subject.document) for subject, _ in complaints}
    redactor = build_redactor(kubectl, "", known, namespaces)
    return [
        SurveyAnswer(subject, redact_answer(msgspec.structs.replace(diagnosis, details=()), redactor))
        for subject, diagnosis in complaints
    ]


def _describe_checks(
    subjects: Sequence[SurveySubject], answers: Sequence[SurveyAnswer], known: IndexedObjects, namespace: str
) -> Iterator[str]:
    counts = Counter(subject.resource.partition(".")[0] for subject in subjects)
    counts["pods"] = len(known.objects.list_objects("pods", namespace))
    yield ", ".join(f"{resource} ({count})" for resource, count in counts.items())

    observed = Counter(resource for (resource, _, _), documents in known.items() if documents)
    for resource, what in ((LOGS, "logs"), (LISTENERS, "listening ports of pods"), (CONNECTIONS, "TCP connections")):
        if observed[resource]:
            yield f"{what} ({observed[resource]})"
    if requests := sum(answer.diagnosis.request is not None for answer in answers):
        yield f"requests from this machine ({requests})"
