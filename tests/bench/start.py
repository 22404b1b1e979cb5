"""How long people and tests wait for a cluster, and what it costs while nobody uses it.

With --reference DIR, the kube-apiserver that lies there and an etcd start in turn with ours, so that machines of any
speed can be compared by ratios.

    scripts/bench start [--rounds 10] [--idle 10] [--reference DIR] [--json]
"""

import argparse
import json
import os
import statistics
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path

from minik8s.cluster.processes import supervisor_pool
from minik8s.cluster.processes.process_identity import child_pids, cpu_s, memory_kib
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.kit.machine.network_trial import try_networks
from minik8s.testing import Cluster, kubectl_fork_server
from tests.bench import reference
from tests.helpers.waiting import wait_until

ROUNDS, IDLE_S = 10, 10.0
Figures = dict[str, float]


def ours(idle_s: float, *, is_next: bool = False, **size: object) -> Figures:
    """One cluster: seconds until `up` would say that it is ready and until the first pod is; then its idle costs.

    Every one starts as the first of its program does, but for `is_next`.
    """
    if not is_next:
        supervisor_pool.dismiss()
        kubectl_fork_server.dismiss()
        try_networks.cache_clear()
    begun_s = time.monotonic()
    with Cluster(**size) as cluster, cluster.namespace() as namespace:  # type: ignore[arg-type]
        ready_s = time.monotonic() - begun_s
        cluster.kubectl("run", "first", "--image=any", "--namespace", namespace, "--command", "--", "sleep", "60")
        cluster.kubectl("wait", "pod/first", "--for=condition=Ready", "--namespace", namespace)
        found = {"ready_s": ready_s, "first_pod_s": time.monotonic() - begun_s}
        if idle_s:
            state = read_state(cluster.directory)
            assert state
            pids = [state.supervisor.pid, *child_pids(state.supervisor.pid)]
            used_s = sum(map(cpu_s, pids))
            time.sleep(idle_s)  # Nothing is waited for: what happens meanwhile is the figure.
            found["idle_core_percent"] = 100 * (sum(map(cpu_s, pids)) - used_s) / idle_s
            found["memory_mib"] = sum(memory_kib(pid)[1] for pid in pids) / 1024
        return found


def upstream(programs: Path) -> Figures:
    """Upstream's API server with one etcd, up to /readyz."""
    with tempfile.TemporaryDirectory() as place:
        begun_s = time.monotonic()
        with reference.apiserver(programs, Path(place), is_synced=False) as (url, _):
            request = urllib.request.Request(f"{url}/readyz", headers={"Authorization": f"Bearer {reference.TOKEN}"})
            wait_until(
                lambda: urllib.request.urlopen(request, context=reference.tls(), timeout=5).status == 200,
                "the reference",
                failures=OSError,
                within_s=120,
            )
            return {"ready_s": time.monotonic() - begun_s}


def measure(rounds: int, idle_s: float, directory: Path | None) -> dict[str, Figures]:
    """Medians, of clusters that start in turn."""
    kinds: dict[str, Callable[[], Figures]] = {
        "default": lambda: ours(idle_s),
        "the next default": lambda: ours(0, is_next=True),
        "one of each": lambda: ours(idle_s, stores=1, apiservers=1, nodes=1),
        "one of each, fake": lambda: ours(idle_s, stores=1, apiservers=1, nodes=1, engine="fake"),
        "the next fake": lambda: ours(0, is_next=True, stores=1, apiservers=1, nodes=1, engine="fake"),
    }
    if directory:
        kinds["kube-apiserver"] = lambda: upstream(directory)
    found: dict[str, list[Figures]] = {kind: [] for kind in kinds}
    for _ in range(rounds):
        for kind, start in kinds.items():
            found[kind].append(start())
    return {
        kind: {name: round(statistics.median(each[name] for each in figures), 2) for name in figures[0]}
        for kind, figures in found.items()
    }


def main() -> None:
    """Print a line for each kind of cluster."""
    parser = argparse.ArgumentParser(prog="scripts/bench start")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--idle", type=float, default=IDLE_S, help="seconds to look at an idle cluster")
    parser.add_argument("--reference", type=Path, help="folder with a kube-apiserver")
    parser.add_argument("--json", action="store_true")
    args = parser.parse_args()
    os.environ.setdefault("GRPC_VERBOSITY", "NONE")
    found = measure(args.rounds, args.idle, args.reference)
    if args.json:
        json.dump(found, sys.stdout, indent=2)
        return
    for kind, figures in found.items():
        print(f"{kind:<20}" + "  ".join(f"{name} {value:g}" for name, value in figures.items()))


if __name__ == "__main__":
    main()
