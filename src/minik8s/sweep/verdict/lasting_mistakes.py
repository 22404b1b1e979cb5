"""Finds what is wrong in the objects of every undisturbed run, although the programs complete their work. Pure.

No comparison shows these mistakes, as the baseline has them, too. They do not hinder the disturbed runs.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

from minik8s.sweep.disturbances.broken_references import new_broken_references
from minik8s.sweep.disturbances.malformed_objects import malformed_fields
from minik8s.sweep.disturbances.object_parts import is_used_by_pods, objects_with_forgotten_owner
from minik8s.sweep.disturbances.undisturbed_runs import UndisturbedRuns
from minik8s.sweep.observation.comparable_objects import equal_named_items, object_id, values_in_most_runs
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference, Exemptions
from minik8s.sweep.observation.end_state_problems import custom_resources, is_custom_resource
from minik8s.sweep.observation.outcomes import RunOutcome
from minik8s.sweep.verdict.findings import Finding, last_requests

_WITHOUT_DATA = (
    *("Deployment", "StatefulSet", "DaemonSet", "CronJob", "Service", "Ingress", "NetworkPolicy"),
    *("PodDisruptionBudget", "HorizontalPodAutoscaler", "Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding"),
    *("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"),
)
"""The kinds that a program has no reason to keep. Claims, Secrets, ConfigMaps and Jobs hold data or results."""
_OF_PODS = ("ConfigMap", "ServiceAccount")
"""Objects of these kinds have no purpose without the pods that use them."""
_OF_OTHER_PROJECTS = (
    *("ServiceMonitor", "PodMonitor", "PrometheusRule", "Certificate"),
    *("HTTPRoute", "IngressRoute", "VirtualService", "ScaledObject", "PodGroup"),
)
"""Kinds of other projects that only describe a workload."""
_MISSING_CONFIG_MAP = re.compile(r"there is no ConfigMap (?:(?P<namespace>[\w-]+)/)?(?P<name>[\w.-]*\w)")
"""How `minik8s why` explains a pod that does not start."""
_EQUAL_ITEMS_MAX = 2
_KEEPS_OBJECTS = re.compile(r"(?i)retain|orphan|keep(?!er|alive)|preserve")
_ABOUT_DATA = re.compile(r"(?i)volume|pvc|storage|retention|backup")


def lasting_mistakes(undisturbed: UndisturbedRuns, exemptions: Exemptions | None = None) -> list[Finding]:
    """Return the malformed fields, broken references and objects that outlive their resource, which most runs have."""
    if not custom_resources(undisturbed.primary_objects):
        return []
    runs, exemptions = undisturbed.runs, exemptions or Exemptions()
    of_finished_work = (_broken_references, _left_objects) if undisturbed.is_finished else ()
    checks = (_repeated_items, _malformed, _forgotten_config_maps, *of_finished_work)
    of_runs = [
        {each.id: each for check in checks for each in check(run, undisturbed) if not exemptions.is_ignored(each)}
        for run in runs
    ]
    names = values_in_most_runs(of_runs)
    left = [name for name in names if name.startswith(DifferenceKind.LEFT)]
    findings = []
    for group in (*([name] for name in names if name not in left), *([left] if left else [])):  # One cause leaves all.
        seen = [(found, run) for found, run in zip(of_runs, runs, strict=True) if group[0] in found]
        found, run = seen[-1]
        differences = [found[name] for name in sorted(group, key=_rank_in_group) if name in found]
        findings.append(Finding(None, differences, last_requests(run), len(seen), len(runs), outcome=run))
    return findings


def _rank_in_group(finding_id: str) -> tuple[bool, bool, str]:
    """The first object names the finding. Users have accepted it under the name of an object without data."""
    kind = finding_id.split(":")[1]
    return kind not in (*_WITHOUT_DATA, *_OF_PODS), kind in _OF_PODS, finding_id


def _keeps_objects(spec: Any) -> bool:
    """Whether a spec suggests that objects are kept on purpose, other than volumes and backups."""
    if isinstance(spec, dict):
        return any(
            _KEEPS_OBJECTS.search(key) or _keeps_objects(value)
            for key, value in spec.items()
            if not _ABOUT_DATA.search(key)
        )
    return any(map(_keeps_objects, spec)) if isinstance(spec, list) else bool(_KEEPS_OBJECTS.search(str(spec)))


def _repeated_items(run: RunOutcome, undisturbed: UndisturbedRuns) -> Iterator[Difference]:
    """Yield the lists of a status to which each reconciliation appends, instead of replacing an item."""
    for each in filter(is_custom_resource, run.phases[0]):
        for name, items in each["status"].items() if isinstance(each.get("status"), dict) else ():
            count = max(map(len, equal_named_items(items)), default=0) if isinstance(items, list) else 0
            if count > _EQUAL_ITEMS_MAX:
                target = object_id(each, undisturbed.names)
                yield Difference(DifferenceKind.REPEATED, 0, target, f"status.{name}", actual=str(count))


def _malformed(run: RunOutcome, undisturbed: UndisturbedRuns) -> Iterator[Difference]:
    yield from malformed_fields(run.phases[0], run.requests, undisturbed) if len(run.steps) == 1 else ()


def _broken_references(run: RunOutcome, undisturbed: UndisturbedRuns) -> Iterator[Difference]:
    if len(run.steps) == 1:  # Otherwise, a later manifest may bring what is missing.
        specs = [each.get("spec") for each in undisturbed.primary_objects]
        broken = new_broken_references(run.phases[0], (), undisturbed.names, specs)
        # A budget may be for pods that start later, or that get their labels when they answer.
        yield from (
            each for each in broken if each.object in undisturbed.created_objects and each.path != "spec.selector"
        )


def _forgotten_config_maps(run: RunOutcome, undisturbed: UndisturbedRuns) -> Iterator[Difference]:
    """Yield the workloads whose pods wait for a ConfigMap that only the programs can be meant to create.

    That is so if it is named after a resource, or if the programs have created its namespace.
    """
    if len(run.steps) > 1 or run.has_simulated_exec:
        return
    resources = [each["metadata"]["name"] for each in undisturbed.primary_objects]
    namespaces = {each.name for each in undisturbed.created_objects if each.kind == "Namespace"}
    for match in filter(None, map(_MISSING_CONFIG_MAP.search, run.diagnoses.get(0, ()))):
        name = match["name"]
        is_own = match["namespace"] in namespaces or any(each in name for each in resources)
        users = (each for each, made in undisturbed.created_objects.items() if json.dumps(name) in json.dumps(made))
        if is_own and json.dumps(name) not in json.dumps(undisturbed.manifest) and (user := next(users, None)):
            text = f"names ConfigMap {name}, which the program does not create"
            yield Difference(DifferenceKind.DANGLING, 0, user, "spec", actual=text)


def _left_objects(run: RunOutcome, undisturbed: UndisturbedRuns) -> Iterator[Difference]:
    """Yield the objects that are named after a deleted resource. Others may be shared by all resources."""
    resources, phase = custom_resources(undisturbed.primary_objects), len(run.steps)
    left = [each for documents in run.phases[phase:] for each in documents if not each.get("isDeleted")]
    is_deleting = any("deletionTimestamp" in each["metadata"] or undisturbed.is_in_manifest(each) for each in left)
    stored = [each.get("spec") for each in run.phases[0] if is_custom_resource(each)]
    if is_deleting or _keeps_objects(stored):
        return
    named = re.compile(rf"(^|[-.:])({'|'.join(re.escape(each['metadata']['name']) for each in resources)})($|[-.:])")
    made = [each for each in run.phases[0] if object_id(each, undisturbed.names) in undisturbed.created_objects]
    forgotten = objects_with_forgotten_owner(made, left)
    for each in left:
        target = object_id(each, undisturbed.names)
        is_own = target in undisturbed.created_objects and named.search(each["metadata"]["name"])
        is_useless = each["kind"] in (*_WITHOUT_DATA, *_OF_OTHER_PROJECTS) or (
            each["kind"] in _OF_PODS and is_used_by_pods(each, run.phases[0]) and not is_used_by_pods(each, left)
        )
        is_forgotten = each in forgotten and (is_own or each["kind"] == "Job")
        if is_forgotten or (is_own and is_useless and not each["metadata"].get("ownerReferences")):
            yield Difference(DifferenceKind.LEFT, phase, target, expected="0", actual="1")
