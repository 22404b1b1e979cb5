"""The remedies of `minik8s why` for shared and misplaced data work with the engine `oci`, on two nodes."""

import os
import signal
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from tests.e2e.advice_images import box, load
from tests.e2e.harness import Cluster
from tests.e2e.learner import REQUIREMENTS, Learner, running_learner
from tests.helpers.thorough import IS_THOROUGH
from tests.tools.why.live_run import Run, play
from tests.tools.why.manifests import Situation
from tests.tools.why.real_programs import IMAGE
from tests.tools.why.remedies_of_shared_files import BEHIND_HOLDER, DATABASE_IMAGE, OF_SHARED_FILES

pytestmark = [pytest.mark.long, pytest.mark.skipif(not IS_THOROUGH, reason="needs MINIK8S_THOROUGH"), *REQUIREMENTS]


@pytest.fixture(scope="module")
def learner() -> Iterator[Learner]:
    with tempfile.TemporaryDirectory() as shared, running_learner("--nodes=2", f"--mount={shared}:/mnt") as learner:
        Path(shared).chmod(0o777)
        learner.call(load, learner.cluster, IMAGE, box())
        learner.call(load, learner.cluster, DATABASE_IMAGE, box(Volumes={"/data": {}}))
        yield learner


def test_pods_keep_their_data_apart_and_in_their_claims_after_the_change(learner: Learner) -> None:
    learner.call(play_in, learner.cluster, OF_SHARED_FILES)


def test_pod_that_waits_for_the_pod_of_a_frozen_kubelet_starts_after_a_restart(learner: Learner) -> None:
    learner.call(play_in, learner.cluster, [BEHIND_HOLDER])


def play_in(cluster: Cluster, situations: Sequence[Situation]) -> None:
    class RunOnMachine(Run):
        def do_freeze_kubelet(self, node: str) -> None:
            os.kill(cluster.processes()[f"kubelet-{node}"].pid, signal.SIGSTOP)

        def do_restart_cluster(self) -> None:
            cluster.down()
            cluster.up()

    play(str(cluster.kubeconfig), situations, RunOnMachine)
