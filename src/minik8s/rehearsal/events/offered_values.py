"""The event `values`: the chart is rendered and checked with each value that it offers."""

import json
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from minik8s.kubectl.connection.yaml_text import load_yaml
from minik8s.rehearsal.errors import RehearsalError
from minik8s.rehearsal.events.event import EventKind, InstalledSource, PlannedEvent
from minik8s.rehearsal.observation.cluster_state import ObjectName
from minik8s.rehearsal.runs.rehearsed_cluster import RehearsedCluster
from minik8s.rehearsal.runs.release_actions import create_namespaces
from minik8s.rehearsal.runs.value_trials import ValueFault, ValueTrials
from minik8s.rehearsal.setup.chart import HelmChart, leaves
from minik8s.rehearsal.setup.value_variants import Values, default_values, examples, switches, values_of_user
from minik8s.rehearsal.setup.versions import SourceVersion
from minik8s.rehearsal.verdict.problems import Explanation, Observation, Problem, Remark, RemarkKind
from minik8s.rehearsal.verdict.why_answers import as_sentence

_EXAMPLES_AT_ONCE = 8
_Search = Callable[[HelmChart, ValueTrials], Iterator[Observation]]


def _plan(installed: InstalledSource) -> Iterator[PlannedEvent]:
    version = installed.versions.current
    if not version.chart or installed.is_copy:
        return
    searches: dict[str, _Search] = {"switches": _try_switches, "examples": _try_examples}
    if any(version.chart.path.glob("ci/*-values.yaml")):
        searches["ci"] = _try_ci_files
    if version.chart.release.value_flags:
        searches["unused"] = _find_unused
    for target, search in searches.items():
        perform = partial(_perform, version, version.chart, search)
        yield PlannedEvent(target, "the chart gets other values", perform, is_source_installed=False, needs_all=True)


def _perform(version: SourceVersion, chart: HelmChart, search: _Search, cluster: RehearsedCluster) -> None:
    create_namespaces(cluster, [document for document in version.objects if document["kind"] != "Namespace"])
    cluster.observations += search(chart, ValueTrials(cluster, chart, version.target.served))


def _try_switches(chart: HelmChart, trials: ValueTrials) -> Iterator[Observation]:
    for values, fault in _new_faults(trials, [*switches(default_values(chart), values_of_user(chart))]):
        if fault.kind or all(values.values()):  # Who switches a part off provides it in another way.
            yield _judge(values, fault, is_certain=not fault.lacks_value)


def _try_examples(chart: HelmChart, trials: ValueTrials) -> Iterator[Observation]:
    variants, suspects = [*examples(default_values(chart), values_of_user(chart))], []
    for start in range(0, len(variants), _EXAMPLES_AT_ONCE):
        batch = variants[start : start + _EXAMPLES_AT_ONCE]
        faults = trials.faults({path: value for variant in batch for path, value in variant.items()})
        if faults is None or any(fault.kind and fault not in (trials.faults({}) or ()) for fault in faults):
            suspects += batch
    for values, fault in _new_faults(trials, suspects):
        if fault.kind and not all(value is True for value in values.values()):  # `switches` has the others.
            yield _judge(values, fault, is_certain=fault.is_misplaced and not fault.lacks_value)


def _try_ci_files(chart: HelmChart, trials: ValueTrials) -> Iterator[Observation]:
    try:
        variants = [dict(leaves(load_yaml(file.read_bytes()))) for file in sorted(chart.path.glob("ci/*-values.yaml"))]
    except ValueError as error:
        raise RehearsalError(f"a file in {chart.path / 'ci'} is not valid YAML: {error}") from error
    for values, fault in _new_faults(trials, variants):
        yield _judge(values, fault, is_certain=True)


def _find_unused(chart: HelmChart, trials: ValueTrials) -> Iterator[Observation]:
    chosen, defaults = values_of_user(chart), default_values(chart)
    rendered = trials.stable_fields(chosen)
    for path, value in chosen.items() if rendered else ():
        others = {other: chosen[other] for other in chosen if other != path}
        if defaults.get(path) != value and trials.stable_fields(others) == rendered:
            yield Remark(RemarkKind.IGNORED_VALUE, ObjectName("Value", "", ".".join(path)))


def _new_faults(trials: ValueTrials, variants: Sequence[Values]) -> Iterator[tuple[Values, ValueFault]]:
    """Yield each fault once, with the values that matter. Those of the installed values are left to `install`."""
    known = {fault.identity for fault in trials.faults({}) or ()}
    for values in variants:
        for fault in trials.faults(values) or ():
            if fault.identity not in known:
                known.add(fault.identity)
                if needed := trials.shrink(values, fault):
                    yield needed, fault


def _judge(values: Values, fault: ValueFault, *, is_certain: bool) -> Observation:
    subject = ObjectName("Value", "", ",".join(".".join(path) for path in sorted(values)))
    if not (is_certain and fault.kind):
        return Remark(RemarkKind.OPTIONAL_VALUE, subject, f"{fault.effect}: {fault.cause}")
    settings = " and ".join(f"{'.'.join(path)}={json.dumps(value)}" for path, value in values.items())
    explanation = Explanation(as_sentence(fault.cause))
    return Problem(fault.kind, subject, f"{fault.effect} with {settings}", explanation, template=fault.template)


VALUES = EventKind("values", _plan, "it needs a Helm chart as the source")
