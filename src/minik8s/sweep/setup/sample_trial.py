"""Chooses the sample of a sweep by trying the repository's samples on the running operator.

Only then is it known which kinds the operator defines itself, what its webhooks accept, and which namespace it watches.
"""

import json
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, suppress
from enum import IntEnum
from http import HTTPStatus
from pathlib import Path
from time import monotonic, sleep

from minik8s.cluster.clients.request_log import LoggedRequest
from minik8s.install import apply_objects
from minik8s.install.errors import InstallError
from minik8s.install.manifest_lookup import (
    CRD,
    Document,
    api_group_of,
    is_built_in,
    kinds_defined_by_crds,
    namespace_and_name,
)
from minik8s.install.sample_candidates import SampleCandidate, sample_candidates
from minik8s.install.sample_repair import least_samples, repaired
from minik8s.install.samples import GroupKind, Sample
from minik8s.sweep.observation.end_state_problems import is_ready
from minik8s.sweep.observation.failures import error_lines, is_routine_error
from minik8s.sweep.setup.clusters import new_cluster
from minik8s.sweep.setup.preparation import StartedOperators, install_manifests, kubectl_message, started_operators
from minik8s.sweep.setup.scenario import Scenario, has_created_object, has_own_network, namespace_flags
from minik8s.testing.cluster_handle import ClusterHandle, KubectlError

_POLL_EVERY_S, _SILENT_S, _REACTION_S, _TRIAL_S = 0.1, 2.0, 8.0, 25.0
_OTHER_KINDS_MAX = 2
_WORKLOADS = ("pods", "deployments", "statefulsets", "daemonsets", "jobs", "cronjobs")
_ROUTINE = ("events", "leases", "kopfpeerings", "clusterkopfpeerings")


class OperatorStartError(InstallError):
    """The cluster refuses the operator's manifests, or the program does not start with them."""


class Reaction(IntEnum):
    """What an operator does about a sample, from the least useful for a sweep to the most."""

    NONE = 0
    WRITES = 1
    CREATES = 2
    CREATES_PODS = 3


def choose_sample(scenario: Scenario, root: Path, *, has_other_kinds: bool = False) -> SampleCandidate:
    """Return the first sample for which the operator creates pods, or else the best one. Raises InstallError.

    With `has_other_kinds`, it also has samples of other kinds that work beside it.
    """
    assert scenario.installation
    documents = scenario.installation.documents
    with new_cluster(scenario) as cluster, ExitStack() as stack:
        before = _definitions(cluster)
        try:
            install_manifests(cluster, scenario)
            started = stack.enter_context(started_operators(cluster, scenario, scenario.installation))
        except (InstallError, KubectlError) as error:
            raise OperatorStartError(str(error)) from error
        definitions = [
            each for kind, each in _definitions(cluster).items() if kind not in {*before, *started.stand_in_kinds}
        ]
        if not definitions:
            raise started.operators[0].error_with_log_tail(
                "creates no CustomResourceDefinition, and its manifests have none: name a manifest with --apply"
            )
        candidates = sample_candidates(root, documents, kinds_defined_by_crds(definitions))
        allowed = [each for each in candidates if each.is_example or has_own_network(scenario)]
        if candidates and not allowed:
            raise InstallError(
                f"the only samples are in files such as {candidates[0].source}. They are not tried, as the program "
                "can reach the hosts that they name: choose a manifest with --apply"
            )
        best = _best_candidate(cluster, scenario, started, allowed, [*_repaired_candidates(allowed, definitions)])
        return _with_other_kinds(cluster, scenario, started, best, allowed) if has_other_kinds else best


def _repaired_candidates(
    candidates: Sequence[SampleCandidate], definitions: Sequence[Document]
) -> Iterator[SampleCandidate]:
    """Yield the samples that have needed a repair, and then one from the schema of each kind."""
    for each in candidates:
        if (objects := [repaired(one, definitions) for one in each.objects]) != each.objects:
            yield SampleCandidate(each.source, objects)
    for definition, sample in zip(definitions, least_samples(definitions), strict=True):
        yield SampleCandidate(Sample(Path(f"the schema of {definition['metadata']['name']}"), [sample]), [sample])


def _best_candidate(
    cluster: ClusterHandle,
    scenario: Scenario,
    started: StartedOperators,
    candidates: Sequence[SampleCandidate],
    substitutes: Sequence[SampleCandidate],
) -> SampleCandidate:
    tried: list[tuple[Reaction, SampleCandidate]] = []
    refusals, deadline_s = [], monotonic() + _TRIAL_S
    placed = [_in_watched_namespace(cluster, scenario, started, each) for each in (*candidates, *substitutes)]
    for number, candidate in enumerate(placed):
        if number == len(candidates) and any(reaction is Reaction.CREATES for reaction, _ in tried):
            break
        if any(reaction is Reaction.CREATES and _kinds_of(old) == _kinds_of(candidate) for reaction, old in tried):
            continue  # This is probably all that it does for these kinds.
        for variant in _variants(candidate, scenario):
            try:
                reaction = _try_objects(cluster, scenario, started, variant.objects)
            except KubectlError as error:
                refusals.append(f"{candidate.source}: {kubectl_message(error, candidate.source.path)}")
                continue
            # The project's own choice counts as soon as it works.
            if reaction is Reaction.CREATES_PODS or (reaction is Reaction.CREATES and variant.is_conventional):
                return variant
            tried.append((reaction, variant))
            started.operators[0].report_if_slow(
                f"it creates no pods for {candidate.source}, so other samples are tried"
            )
            if reaction:
                break
        if tried and monotonic() > deadline_s:
            break
    if not tried:
        raise InstallError(f"the cluster refuses all samples: name one with --apply. The likeliest is {refusals[0]}")
    return max(tried, key=lambda pair: pair[0])[1]


def _with_other_kinds(
    cluster: ClusterHandle,
    scenario: Scenario,
    started: StartedOperators,
    chosen: SampleCandidate,
    candidates: Sequence[SampleCandidate],
) -> SampleCandidate:
    """Add a sample of each further kind for which the operator creates objects without any failure."""
    flags, added, deadline_s = namespace_flags(scenario.namespace), 0, monotonic() + _TRIAL_S
    others = [_in_watched_namespace(cluster, scenario, started, each) for each in candidates]
    if not any(can_combine(chosen.objects, each.objects) for each in others):
        return chosen
    try:
        cluster.kubectl("apply", *flags, "-f", "-", stdin=apply_objects.kubectl_input(chosen.objects))
    except KubectlError:
        return chosen
    _watch_reaction(started, _SILENT_S, until_idle=True)
    for other in others:
        if added < _OTHER_KINDS_MAX and monotonic() < deadline_s and can_combine(chosen.objects, other.objects):
            new = [each for each in other.objects if _identity(each) not in map(_identity, chosen.objects)]
            if _works(cluster, flags, started, new):
                scenario.report(f"{other.source} is applied, too, as it has another kind")
                chosen, added = SampleCandidate(chosen.source, [*chosen.objects, *new]), added + 1
            else:
                _remove_objects(cluster, flags, [each for each in new if each["kind"] != "Namespace"])
                _watch_reaction(started, _SILENT_S / 2, until_idle=True)
    return chosen


def can_combine(chosen: Sequence[Document], other: Sequence[Document]) -> bool:
    """Whether a sample only adds custom resources of new kinds. With equal names, their objects might collide. Pure."""
    own = [each for each in chosen if not is_built_in(each)]
    new = [each for each in other if not is_built_in(each) and _identity(each) not in map(_identity, own)]
    return bool(new) and not any(
        kind == old_kind or name == old_name
        for kind, name in map(_identity, new)
        for old_kind, old_name in map(_identity, own)
    )


def _identity(document: Document) -> tuple[str, str]:
    return document["kind"], document["metadata"].get("name", "")


def _works(
    cluster: ClusterHandle, flags: Sequence[str], started: StartedOperators, objects: Sequence[Document]
) -> bool:
    """Apply objects. Returns whether the operator creates others for them, logs no new error, and completes them."""

    def log() -> list[str]:
        return [line for each in started.operators for line in each.log.read_text(errors="replace").splitlines()]

    earlier, text = log(), apply_objects.kubectl_input(objects)
    started.new_requests()
    try:
        cluster.kubectl("apply", *flags, "-f", "-", stdin=text)
        reaction = _watch_reaction(started, _SILENT_S, until_idle=True)
        stored = json.loads(cluster.kubectl("get", *flags, "--output=json", "-f", "-", stdin=text))
    except KubectlError:
        return False
    has_errors = not all(map(is_routine_error, error_lines(log(), earlier)))
    is_unready = any(is_ready(each) is False for each in stored.get("items", [stored]))
    return reaction >= Reaction.CREATES and not (has_errors or is_unready)


def _kinds_of(candidate: SampleCandidate) -> set[str]:
    return {each["kind"] for each in candidate.objects}


def _in_watched_namespace(
    cluster: ClusterHandle, scenario: Scenario, started: StartedOperators, candidate: SampleCandidate
) -> SampleCandidate:
    """Return a sample in a namespace that the operator watches. With --namespace, kubectl would refuse any other."""
    own = [each for each in candidate.objects if not is_built_in(each)]
    watched = sorted(namespace for group, namespace in started.watches if group in map(api_group_of, own))
    is_seen = (
        not watched or "" in watched or all(namespace_and_name(each, scenario.namespace)[0] in watched for each in own)
    )
    if is_seen or scenario.namespace != "default":
        return candidate
    status, _ = apply_objects.admin_client(cluster).send(
        "GET", f"/api/v1/namespaces/{watched[0]}", None, apply_objects.REQUEST_S
    )
    return candidate.in_namespace(watched[0], is_new=status == HTTPStatus.NOT_FOUND)


def _variants(candidate: SampleCandidate, scenario: Scenario) -> Iterator[SampleCandidate]:
    """Yield a sample as it is, and beside the operator, which may ignore other namespaces although it watches them."""
    assert scenario.installation
    yield candidate
    own = {namespace_and_name(each, scenario.namespace)[0] for each in candidate.objects}
    if scenario.namespace == "default" and own != {namespace := scenario.installation.containers[0].namespace}:
        yield candidate.in_namespace(namespace, is_new=False)


def _try_objects(
    cluster: ClusterHandle, scenario: Scenario, started: StartedOperators, objects: Sequence[Document]
) -> Reaction:
    """Apply objects, and return what the operator does. Raises KubectlError if the cluster refuses them."""
    text, flags = apply_objects.kubectl_input(objects), namespace_flags(scenario.namespace)
    reaction = Reaction.NONE
    started.new_requests()
    try:
        cluster.kubectl("apply", *flags, "-f", "-", stdin=text)
        reaction = _watch_reaction(started, _SILENT_S)
    finally:
        if reaction is not Reaction.CREATES_PODS:
            _remove_objects(cluster, flags, [each for each in objects if each["kind"] != "Namespace"])
            _watch_reaction(started, _SILENT_S / 2)  # What it still does is no reaction to the next sample.
    return reaction


def _watch_reaction(started: StartedOperators, silent_s: float, *, until_idle: bool = False) -> Reaction:
    """Return the most that the operator does until it has been idle for some time, or earlier if it creates pods."""
    reaction, begun_s, active_s = Reaction.NONE, monotonic(), monotonic()
    while monotonic() < min(active_s + silent_s, begun_s + _REACTION_S):
        if reaction is Reaction.CREATES_PODS and not until_idle:
            break
        sleep(_POLL_EVERY_S)
        requests = [each for each in started.new_requests() if each.resource not in _ROUTINE]
        reaction = max([reaction, *map(_reaction_in, requests)])
        if requests or started.has_used_cpu():
            active_s = monotonic()
    return reaction


def _reaction_in(request: LoggedRequest) -> Reaction:
    if has_created_object(request):
        return Reaction.CREATES_PODS if request.resource in _WORKLOADS else Reaction.CREATES
    return Reaction.WRITES if request.is_write else Reaction.NONE


def _remove_objects(cluster: ClusterHandle, flags: Sequence[str], objects: Sequence[Document]) -> None:
    """Make room for the next sample, which may have the same names, even if a finalizer stays."""
    text = apply_objects.kubectl_input(objects)
    with suppress(KubectlError):
        cluster.kubectl("delete", *flags, "--ignore-not-found", "--wait=false", "-f", "-", stdin=text)
    with suppress(KubectlError):
        cluster.kubectl(
            "patch", *flags, "--type=merge", '--patch={"metadata":{"finalizers":null}}', "-f", "-", stdin=text
        )


def _definitions(cluster: ClusterHandle) -> dict[GroupKind, Document]:
    path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    items = apply_objects.admin_client(cluster).get(path, apply_objects.REQUEST_S)["items"]
    return {(each["spec"]["group"], each["spec"]["names"]["kind"]): each | {"kind": CRD} for each in items}
