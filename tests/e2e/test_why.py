"""`minik8s why`: the second line of its answers repairs what the first line names."""

import pytest

from tests.e2e.harness import Cluster
from tests.why.broken_manifests import CASES
from tests.why.live_run import Run, play, ports

pytestmark = pytest.mark.slow
NAMES = ("selector", "config-map", "secret-key", "quota", "api-group")


def test_the_second_line_repairs_what_the_first_names(cluster: Cluster) -> None:
    with ports() as replacements:
        runs = [Run(case, str(cluster.kubeconfig), replacements) for case in CASES if case.name in NAMES]
        play(runs, records=False)
    assert {run.case.name: run.state for run in runs} == dict.fromkeys(NAMES, "fixed")
