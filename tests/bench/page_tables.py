"""The benchmarks behind docs/performance.md, and the tables that their results give. `page.py` runs them."""

import math
import statistics
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import reduce
from operator import getitem
from typing import Any, NamedTuple

Results = Mapping[str, Any]  # by the name of a benchmark: what it has printed as JSON
Row = tuple[str, ...]

# The arguments of `scripts/bench`. DIR is the folder with upstream's programs.
BENCHMARKS = {
    "failover": "failover --kills 20 --reference DIR",
    "faults": "failover --kills 5 --kinds all --clusters 4 --reference DIR --reference-clusters 4",
    "deployments": "failover --clusters 4",
    "store": "store --rounds 1 --seconds 1.5",
    "store_memory": "store --rounds 5 --memory 100000",
    "large_store": "store --rounds 1 --large 1000000",
    "api": "api --stores minik8s_1 --rounds 3 --seconds 2 --reference DIR"
    " --only create_pods_1,create_pods_64,patch_pods_64,get_pods_64,watch_100",
    "overload": "overload --only user --factors 2 --reference DIR",
    "schedule": "schedule --nodes 1000 --pods 1000 --reference DIR",
    "pods": "pods --rounds 20",
    "scale": "scale --rounds 1 --reference DIR",
    "nodes": "nodes --nodes 1000 --pods 1000 --only pods,down",
    "start": "start --rounds 1 --idle 1 --reference DIR",
    "sweep": "sweep",
    "rehearse": "rehearse",
    "cluster_copy": "cluster_copy --only drain",
    "ingress": "ingress --rounds 1 --seconds 1",
}
# The benchmarks behind the README run this often, so that the two systems take turns. Their result is a list.
ROUNDS = dict.fromkeys(("failover", "store", "start", "ingress"), 5)

_FAULTS = {
    "leader-killed": "the leader is killed",
    "leader-frozen": "the leader is frozen",
    "leader-cut": "the leader is cut off",
    "leader-cut-one-way": "the leader is cut off in one direction",
    "leader-slow-disk": "the leader's disk is slow",
    "apiserver-killed": "an API server is killed",
    "apiserver-frozen": "an API server is frozen",
    "apiserver-cut": "an API server is cut off from the store",
}
_COMPONENTS = {
    "a store member": ("leader", "store"),
    "an API server": ("apiserver",),
    "a scheduler": ("scheduler",),
    "a controller manager": ("controllers",),
}
_COMPONENT_FAULTS = {
    "killed": "killed",
    "frozen": "frozen",
    "cut": "cut off",
    "cut-one-way": "cut off in one direction",
    "slow": "slow, by 0.5 s each way",
}


def figure(value: float, unit: str = "") -> str:
    """Return a value with three digits, or as a whole number if it has more."""
    if math.isinf(value):
        return "timed out"
    decimals = 0 if value >= 100 else 1 if value >= 10 else 2
    return f"{value:,.{decimals}f} {unit}".rstrip()


def _compare(name: str, ours: float, original: float, unit: str = "") -> Row:
    """Return a row with a ratio. A figure without a unit is a rate, of which more is better."""
    ratio = original / ours if unit else ours / original
    return name, figure(ours, unit), figure(original, unit), figure(ratio)


def _values(rounds: Iterable[Any], *keys: str) -> list[Any]:
    """Return the value that each round has under these nested keys."""
    return [reduce(getitem, keys, each) for each in rounds]


def _median(rounds: Iterable[Any], *keys: str) -> float:
    return statistics.median(_values(rounds, *keys))


def _method(results: Results) -> Iterator[Row]:
    yield "", "measured with"
    yield from results["conditions"].items()


def _failover(results: Results) -> Iterator[Row]:
    sides = [_values(results["failover"], system) for system in ("minik8s", "kube-apiserver")]
    yield "", "minik8s", "upstream", "ratio"
    yield _compare("longest wait for a write", *(_median(side, "longest_wait_s") for side in sides), "s")
    yield _compare("longest wait after a kill, median", *(_median(side, "median_wait_s") for side in sides), "s")
    failed = [sum(sum(errors.values()) for errors in _values(side, "errors")) for side in sides]
    yield "failed writes in all rounds", *map(str, failed), ""
    wrong = [sum(_values(side, "lost") + _values(side, "doubled")) for side in sides]
    yield "lost or doubled writes in all rounds", *map(str, wrong), ""


def _faults(results: Results) -> Iterator[Row]:
    yield "fault", "minik8s, median", "longest", "failed", "upstream, median", "longest", "failed"
    for kind, name in _FAULTS.items():
        cells = []
        for system in ("minik8s", "kube-apiserver"):
            side = results["faults"][f"{system}, {kind}"]
            cells += [figure(side["median_wait_s"], "s"), figure(side["longest_wait_s"], "s")]
            cells.append(str(sum(side["errors"].values())))
        yield name, *cells


def _deployments(results: Results) -> Iterator[Row]:
    yield "", *_COMPONENT_FAULTS.values(), "harm"
    for name, targets in _COMPONENTS.items():
        tries = [trial for trial in results["deployments"]["minik8s"] if trial["trial"]["target"].startswith(targets)]
        harms = {harm for trial in tries for harm in trial["harm"]}
        yield name, *(_longest_times(tries, fault) for fault in _COMPONENT_FAULTS), "; ".join(sorted(harms)) or "none"


def _longest_times(tries: list[Any], fault: str) -> str:
    tries = [trial for trial in tries if trial["trial"]["fault"] == fault]
    first_s = max(trial["first_s"] or math.inf for trial in tries)
    late_s = max(trial["late_s"] or math.inf for trial in tries)
    return f"{first_s:.1f}, {late_s:.1f}".replace("inf", "never")


def _store(results: Results) -> Iterator[Row]:
    rounds = _values(results["store"], "figures")
    yield "", "minik8s", "etcd", "ratio"
    for name, key, unit in (
        ("puts/s, one client", "put_1", ""),
        ("puts/s, 10 clients", "put_10", ""),
        ("puts/s, 100 clients", "put_100", ""),
        ("puts/s, 100 clients, with TLS and values of 4 kB", "put_tls_4k_100", ""),
        ("transactions/s, 100 clients", "txn_100", ""),
        ("linearizable reads/s, 100 clients", "range_linearizable_100", ""),
        ("from a put to its event, one watcher, median", "event_1_p50", "ms"),
        ("… p99", "event_1_p99", "ms"),
        ("from a put to its event, 1,000 watchers, median", "event_1000_p50", "ms"),
        ("… p99", "event_1000_p99", "ms"),
        ("from a put to its event, 10 watchers, every 5 ms, median", "watch_p50_ms", "ms"),
        ("… p99", "watch_p99", "ms"),
        ("… every 20 ms, median", "calm_watch_p50_ms", "ms"),
        ("time of a put with 10,000 idle watchers, relative to none", "idle_watchers", "times"),
        ("from a killed leader to the next put", "failover", "s"),
        ("start of the members", "start_up_s", "s"),
    ):
        yield _compare(name, _median(rounds, "minik8s", key), _median(rounds, "etcd", key), unit)
    memory = results["store_memory"]
    for name, key in (
        ("memory of an empty member", "memory_empty_mb"),
        (f"memory of a member after {memory['puts']:,} puts", "memory_mb"),
    ):
        yield _compare(name, memory["figures"]["minik8s"][key], memory["figures"]["etcd"][key], "MiB")


def _large_store(results: Results) -> Iterator[Row]:
    figures = results["large_store"]["figures"]
    yield "", "minik8s", "etcd"
    for name, key, unit in (
        ("memory of the leader", "memory_mb", "MiB"),
        ("a member catches up with all keys", "catch_up_s", "s"),
        ("restart", "restart_s", "s"),
        ("a put directly after the restart", "put_after_restart_ms", "ms"),
        ("a put", "put_ms", "ms"),
        ("hash", "hash_s", "s"),
        ("… the longest put meanwhile", "hash_longest_put_ms", "ms"),
        ("list of all keys", "list_s", "s"),
        ("… the longest put meanwhile", "list_longest_put_ms", "ms"),
        ("deletion of all keys", "delete_s", "s"),
        ("backup after the deletion", "backup_s", "s"),
        ("… the longest put meanwhile", "backup_longest_put_ms", "ms"),
    ):
        yield name, figure(figures["minik8s"][key], unit), figure(figures["etcd"][key], unit)
    yield "elections during these requests", *(f"{figures[store]['elections']:g}" for store in ("minik8s", "etcd"))


def _api(results: Results) -> Iterator[Row]:
    ours = results["api"]["minik8s_1"]
    original = results["api"]["upstream"]
    yield "", "minik8s", "kube-apiserver", "ratio"
    for name, job, key, unit in (
        ("created pods/s, one connection", "create_pods_1", "per_s", ""),
        ("created pods/s, 64 connections", "create_pods_64", "per_s", ""),
        ("patched pods/s, 64 connections", "patch_pods_64", "per_s", ""),
        ("read pods/s, 64 connections", "get_pods_64", "per_s", ""),
        ("from a write to its event at 100 watchers, median", "watch_100", "p50_ms", "ms"),
        ("… p99", "watch_100", "p99_ms", "ms"),
    ):
        yield _compare(name, ours[job][key], original[job][key], unit)
    yield _compare("memory without objects", ours["memory_empty_mb"], original["memory_empty_mb"], "MiB")


def _overload(results: Results) -> Iterator[Row]:
    floods = [results["overload"][system]["user x2"] for system in ("minik8s", "kube-apiserver")]
    yield "", "minik8s", "kube-apiserver"
    for name, key in (
        ("offered requests per second", "offered_per_s"),
        ("successes per second", "successes_per_s"),
        ("capacity, creations per second", "capacity_per_s"),
        ("offered rate, times the capacity", "offered_factor"),
        ("successes, % of the capacity", "success_percent"),
        ("429 within a second, % of the unsuccessful requests", "refused_percent"),
        ("timeouts", "timeouts"),
        ("the other user's read, median in ms", "other_p50_ms"),
        ("peak memory of the API servers, MiB", "memory_peak_mib"),
        ("changed leaders", "leaders_changed"),
        ("nodes that became unready", "nodes_changed"),
        ("seconds to recover after the overload", "normal_after_s"),
    ):
        yield name, *(str(flood[key]) for flood in floods)


def _scheduler(results: Results) -> Iterator[Row]:
    rates = {(run["scheduler"], run["pods"]): run["pods_per_s"] for run in results["schedule"]}
    yield "", "minik8s", "kube-scheduler", "ratio"
    for name, pods in (
        ("pods/s that ask for resources only", "plain"),
        ("pods/s with affinity", "affinity"),
        ("pods/s with topology spread", "spreading"),
        ("pods/s that preempt others", "preemption"),
    ):
        yield _compare(name, rates["minik8s", pods], rates["kube-scheduler", pods])


def _pods(results: Results) -> Iterator[Row]:
    started_ms = results["pods"]
    yield "", "minik8s", "containerd", "ratio"
    yield _compare("start of a pod, as root", started_ms["oci"], started_ms["containerd"], "ms")
    yield "start of a pod, as another user", figure(started_ms["rootless"], "ms"), "", ""


def _scale(results: Results) -> Iterator[Row]:
    ours = results["scale"]["minik8s"]
    original = results["scale"]["upstream"]
    yield "", "minik8s", "upstream", "ratio"
    yield _compare("started pods/s", ours["pods_per_s"], original["pods_per_s"])
    yield _compare("CPU time for one pod", ours["cpu_ms"], original["cpu_ms"], "ms")
    yield _compare("deletion of all pods", ours["deleted_s"], original["deleted_s"], "s")
    memory_mib = [sum(side["memory_mib"].values()) for side in (ours, original)]
    yield _compare("memory of all components", *memory_mib, "MiB")


def _nodes(results: Results) -> Iterator[Row]:
    yield "step", "time", "memory afterwards"
    for name, key in (
        ("`up`, until the scheduler may use all nodes", "up"),
        ("1,000 pods start", "pods"),
        ("`down`", "down"),
        ("`up` again, until a new pod runs", "up again"),
    ):
        step = results["nodes"]["steps"][key]
        memory_mib = sum(step["memory_mib"].values())
        yield name, figure(step["seconds"], "s"), figure(memory_mib, "MiB") if memory_mib else ""


def _start(results: Results) -> Iterator[Row]:
    rounds = results["start"]
    yield "", "minik8s", "upstream", "ratio"
    original_s = _median(rounds, "kube-apiserver", "ready_s")
    yield _compare("start of the default cluster", _median(rounds, "default", "ready_s"), original_s, "s")
    for name, cluster, key, unit in (
        ("… until its first pod is ready", "default", "first_pod_s", "s"),
        ("start of another cluster in the same program", "the next default", "ready_s", "s"),
        ("start with one store, API server and node", "one of each", "ready_s", "s"),
        ("memory of the default cluster", "default", "memory_mib", "MiB"),
        ("memory with one store, API server and node", "one of each", "memory_mib", "MiB"),
    ):
        yield name, figure(_median(rounds, cluster, key), unit), "", ""


def _tools(results: Results) -> Iterator[Row]:
    yield "command", "duration", "CPU time", "memory"
    for name, key in (
        (f"sweep, {results['sweep']['disturbances']} disturbances", "sweep"),
        (f"rehearsal of a chart, {results['rehearse']['events']} events", "rehearse"),
        ("drain of one node in a copy", "cluster_copy"),
    ):
        costs = results[key]
        yield name, figure(costs["seconds"], "s"), figure(costs["cpu_s"], "s"), figure(costs["peak_memory_mib"], "MiB")


def _http(results: Results) -> Iterator[Row]:
    rates = {name: _median(results["ingress"], name) for name in results["ingress"][0]}
    yield "", "minik8s", "nginx", "ratio"
    for name, key in (
        ("requests/s through an Ingress", "requests, Ingress"),
        ("requests/s through an HTTPRoute", "requests, HTTPRoute"),
        ("requests/s through an Ingress that nginx serves", "requests, Ingress by nginx"),
        ("requests/s through an HTTPRoute that nginx serves", "requests, HTTPRoute by nginx"),
    ):
        yield _compare(name, rates[key], rates["requests, plain nginx"])
    yield "unary calls/s through a GRPCRoute", figure(rates["gRPC calls, GRPCRoute"]), "", ""
    yield "streamed messages/s through a GRPCRoute", figure(rates["gRPC messages, GRPCRoute"]), "", ""


class _Headline(NamedTuple):
    """A row of the README, and the keys under which a round of its benchmark has the two figures."""

    name: str
    benchmark: str
    our_keys: tuple[str, ...]
    original: str
    original_keys: tuple[str, ...]
    unit: str = ""

    def values(self, results: Results) -> tuple[list[float], list[float]]:
        """Return our figures and those of the original, in the order of the rounds."""
        rounds = results[self.benchmark]
        return _values(rounds, *self.our_keys), _values(rounds, *self.original_keys)


_HEADLINES = (
    _Headline(
        "longest API write during 20 leader failovers",
        benchmark="failover",
        our_keys=("minik8s", "longest_wait_s"),
        original="kube-apiserver on etcd",
        original_keys=("kube-apiserver", "longest_wait_s"),
        unit="s",
    ),
    _Headline(
        "puts per second, three store members, 100 clients",
        benchmark="store",
        our_keys=("figures", "minik8s", "put_100"),
        original="etcd",
        original_keys=("figures", "etcd", "put_100"),
    ),
    _Headline(
        "time from a put to its event, 10 watchers and 200 puts per second, median",
        benchmark="store",
        our_keys=("figures", "minik8s", "watch_p50_ms"),
        original="etcd",
        original_keys=("figures", "etcd", "watch_p50_ms"),
        unit="ms",
    ),
    _Headline(
        "start of a test cluster without fsync: three store members, two API servers, two nodes",
        benchmark="start",
        our_keys=("default", "ready_s"),
        original="kube-apiserver with one etcd",
        original_keys=("kube-apiserver", "ready_s"),
        unit="s",
    ),
    _Headline(
        "requests per second through an Ingress",
        benchmark="ingress",
        our_keys=("requests, Ingress",),
        original="nginx",
        original_keys=("requests, plain nginx",),
    ),
)


def headlines(results: Results) -> Iterator[Row]:
    """Yield the table of the README, which has the medians of the rounds."""
    yield "", "minik8s", "original"
    for row in _HEADLINES:
        ours, original = (figure(statistics.median(values), row.unit) for values in row.values(results))
        yield row.name, ours, f"{row.original}: {original}"


def _ranges(results: Results) -> Iterator[Row]:
    yield "", "minik8s", "original"
    for row in _HEADLINES:
        yield row.name, *(f"{figure(min(values))} to {figure(max(values), row.unit)}" for values in row.values(results))


TABLES: dict[str, Callable[[Results], Iterator[Row]]] = {
    "## Method": _method,
    "## Failover": _failover,
    "## The figures of the README": _ranges,
    "## Other faults": _faults,
    "### A Deployment during a fault": _deployments,
    "## Store": _store,
    "### A large store": _large_store,
    "## API server": _api,
    "### Overload": _overload,
    "## Scheduler": _scheduler,
    "## Nodes": _pods,
    "## Large clusters": _scale,
    "### Many nodes": _nodes,
    "## A whole cluster": _start,
    "## Sweeps, rehearsals and copies": _tools,
    "## HTTP": _http,
}
"""Each table of the page, by the heading above it."""
