"""Our scheduler's verdicts on small clusters are those of kube-scheduler 1.36.2: reasons, scores, choice.

verdicts.json has what kube-scheduler's own plugins said of the clusters of cases.py: each filter's reasons by node,
each score before and after it was normalized and weighed, and the best nodes.
"""

import json
from pathlib import Path

import msgspec
import pytest

from minik8s.api.core_v1 import Namespace, Node, Pod, Service
from minik8s.control.scheduler.plugins import interpodaffinity, podtopologyspread
from minik8s.control.scheduler.pod_info import pod_info
from minik8s.control.scheduler.snapshot import build_snapshot
from tests.control.scheduler.factories import decide_on, filters_for, profile
from tests.control.scheduler.spread_counts import weighted_pod_counts
from tests.control.scheduler.upstream.cases import CASES

VERDICTS = json.loads(Path(__file__).with_name("verdicts.json").read_text())
MEASURES = {
    interpodaffinity.NAME: interpodaffinity.preferred_term_weights,
    podtopologyspread.NAME: weighted_pod_counts,
}


def scores_of(info, snapshot, nodes, by):
    """(before they are normalized, weighed) by plugin; without those that give all nodes the same."""
    raw, weighed = {}, {}

    def note(name, measured, scores, weight):
        if len(set(scores)) > 1:
            raw[name] = {node.name: one or 0 for node, one in zip(nodes, measured, strict=True)}
            weighed[name] = {node.name: one * weight for node, one in zip(nodes, scores, strict=True)}

    for name, (score, weight) in by.scores.items():
        found = [score(info, node) for node in nodes]
        note(name, found, found, weight)
    for name, (measure, scale, weight) in by.normalized_scores.items():
        found = [measure(info, node) for node in nodes]
        note(name, found, scale(found), weight)
    for name, (rank, weight) in by.ranks.items():
        if scores := rank(info, snapshot, nodes):
            measure = MEASURES.get(name)
            found = measure(info, snapshot, nodes, **rank.keywords) if measure else scores
            note(name, found, scores, weight)
    return raw, weighed


def telling(scores, only=None):
    """Scores by plugin, without those that decide nothing."""
    return {name: one for name, one in (scores or {}).items() if len(set((only or scores)[name].values())) > 1}


def test_every_test_case_has_a_recorded_kube_scheduler_result():
    assert [one["name"] for one in VERDICTS] == [case.name for case in CASES]
    assert len(CASES) >= 60


PAIRS = list(zip(CASES, VERDICTS, strict=True))


@pytest.mark.parametrize(("case", "verdict"), PAIRS, ids=[case.name for case in CASES])
def test_scheduling_result_matches_upstream(case, verdict):
    others = {"Namespace": [], "Service": [], "ReplicaSet": []}
    for one in case.others:
        others[one["kind"]].append(one)
    snapshot = build_snapshot(
        msgspec.convert(case.nodes, list[Node]),
        msgspec.convert(case.running, list[Pod]),
        msgspec.convert(others["Namespace"], list[Namespace]),
        msgspec.convert(others["Service"], list[Service]),
    )
    by, asked = profile(case.config), msgspec.convert(case.pod, Pod)
    info, reasons, feasible = pod_info(asked), {}, []
    filters = filters_for(info, snapshot, by).values()
    for node in snapshot.nodes():
        if why := next((list(found) for allows in filters if (found := allows(info, node))), None):
            reasons[node.name] = why
        else:
            feasible.append(node)
    assert reasons == verdict.get("reasons", {})
    if not feasible:
        return
    raw, weighed = scores_of(info, snapshot, feasible, by)
    assert weighed == telling(verdict["weighed"])
    assert raw == telling(verdict["raw"], verdict["weighed"])
    found = {decide_on(snapshot, asked, seed, by).node for seed in range(20)}
    assert found <= set(verdict["best"]) and (len(found) > 1) == (len(verdict["best"]) > 1)
