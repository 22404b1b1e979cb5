"""Finds what is wrong in a status and in Services while an update cannot reach the pods. Pure."""

import re
from collections.abc import Iterator, Sequence

from minik8s.api.syntax.selectors import label_selector_matches
from minik8s.sweep.checks.readiness_claims import claiming_words, pods_of, serving_workloads
from minik8s.sweep.observation.comparable_objects import Document, NamePatterns, object_id
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.end_state_problems import is_ready
from minik8s.sweep.specs.schema_changes import (
    value_at,
)
from minik8s.sweep.undisturbed_runs import is_long_running_pod
from minik8s.why.conditions import conditions_of, is_outdated, overall_readiness, phase_of

_ONLY_SERVING = {"running", "active", "available", "healthy", "bound"}
"""Statuses that are also true of the old pods."""


def completion_claim(before: Document, resource: Document) -> str:
    """Return the words with which a status says that a new generation is ready; empty if it does not. Pure.

    Without `observedGeneration`, a status may be about the old pods. So may one that shows any reaction to the update.
    """
    status, generation = resource.get("status"), resource["metadata"].get("generation")
    if not isinstance(status, dict) or is_outdated(status, resource):
        return ""
    is_working, evidence, _ = overall_readiness(resource)
    holders = [status, *(each for each in conditions_of(status) if each.get("type") == "Ready")]
    is_current = generation != before["metadata"].get("generation") and any(
        each.get("observedGeneration") == generation for each in holders
    )
    is_claimed = is_working and is_current and claiming_words(resource) - _ONLY_SERVING
    return f"{evidence} for the new spec" if is_claimed and _summary(before) == _summary(resource) else ""


def untrue_completion(before: Document, resource: Document, names: NamePatterns, problem: str) -> list[Difference]:
    """Return a difference if a status says that an update is complete, although it has this problem."""
    claim = completion_claim(before, resource)
    return [Difference(DifferenceKind.UNTRUE, 0, object_id(resource, names), "update", claim, problem)] if claim else []


def unreported_refusal(before: Document, resource: Document, names: NamePatterns) -> list[Difference]:
    """Return a difference if the conditions of a resource stay as they were, although its update is refused."""
    status = resource.get("status")
    is_unchanged = _summary(resource) == _summary(before) and is_ready(resource)
    # An earlier `observedGeneration` shows that the update is not complete.
    if not (is_unchanged and conditions_of(status)) or is_outdated(status, resource):
        return []
    return [Difference(DifferenceKind.UNREPORTED, 0, object_id(resource, names), actual="conditions")]


def workloads_with_old_pods(
    resource: Document, before: Sequence[Document], documents: Sequence[Document]
) -> list[Document]:
    """Return the workloads of a resource that have got another template, and only have their earlier pods. Pure."""
    earlier = {each["metadata"].get("uid"): each for each in before}
    return [
        each
        for each in serving_workloads(resource, documents)
        if value_at(earlier.get(each["metadata"]["uid"], each), ("spec", "template")) != each["spec"]["template"]
        if (pods := pods_of(each, documents)) and all(pod["metadata"]["uid"] in earlier for pod in pods)
        if value_at(each, ("spec", "updateStrategy", "type")) != "OnDelete"  # The user may be meant to delete them.
    ]


def services_without_pods(
    before: Sequence[Document], documents: Sequence[Document], names: NamePatterns
) -> Iterator[Difference]:
    """Yield the Services whose new selector no longer selects the pods that still run. Pure."""
    earlier = {each["metadata"]["uid"]: each["spec"].get("selector") for each in before if each["kind"] == "Service"}
    pods = [each["metadata"].get("labels") for each in documents if is_long_running_pod(each)]
    for service in (each for each in documents if earlier.get(each["metadata"].get("uid"))):
        selectors = earlier[service["metadata"]["uid"]], service["spec"].get("selector")
        was, now = (any(label_selector_matches({"matchLabels": each}, one) for one in pods) for each in selectors)
        if was and not now:
            text = "changes, so that the Service has no pod until the rollout has replaced one"
            yield Difference(DifferenceKind.DANGLING, 0, object_id(service, names), "spec.selector", actual=text)


def _summary(resource: Document) -> object:
    """Return the parts of a status in which a program can show that an update is under way."""
    status = resource["status"] if isinstance(resource.get("status"), dict) else {}
    conditions = sorted(str([each.get(key) for key in ("type", "status", "reason")]) for each in conditions_of(status))
    return phase_of(status), conditions, re.findall(r"(?i)'(?:updat(?:ed|ing)|upToDate)\w*': (\w+)", str(status))
