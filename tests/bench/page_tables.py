"""The benchmarks behind docs/performance.md, and the tables that their results give. `page.py` runs them."""

import math
from collections.abc import Callable, Iterator, Mapping
from typing import Any

Results = Mapping[str, Any]  # by the name of a benchmark: what it has printed as JSON
Row = tuple[str, ...]

# The arguments of `scripts/bench`. DIR is the folder with upstream's programs.
BENCHMARKS = {
    "failover": "failover --kills 20 --reference DIR",
    "faults": "failover --kills 5 --kinds all --clusters 4 --reference DIR --reference-clusters 4",
    "deployments": "failover --clusters 4",
    "store": "store --rounds 3 --seconds 1.5",
    "large_store": "store --rounds 1 --large 1000000",
    "api": "api --stores minik8s_1 --rounds 3 --seconds 2 --reference DIR"
    " --only create_pods_1,create_pods_64,patch_pods_64,get_pods_64,watch_100",
    "overload": "overload --only user --factors 2 --reference DIR",
    "schedule": "schedule --nodes 1000 --pods 1000 --reference DIR",
    "pods": "pods --rounds 20",
    "scale": "scale --rounds 1 --reference DIR",
    "nodes": "nodes --nodes 1000 --pods 1000 --only pods,down",
    "start": "start --rounds 3 --idle 1 --reference DIR",
    "sweep": "sweep",
    "rehearse": "rehearse",
    "cluster_copy": "cluster_copy --only drain",
    "ingress": "ingress --seconds 1",
}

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


def _method(results: Results) -> Iterator[Row]:
    yield "", "measured with"
    yield from results["conditions"].items()


def _failover(results: Results) -> Iterator[Row]:
    ours = results["failover"]["minik8s"]
    original = results["failover"]["kube-apiserver"]
    yield "", "minik8s", "upstream", "ratio"
    yield _compare("longest wait for a write", ours["longest_wait_s"], original["longest_wait_s"], "s")
    yield _compare("longest wait after a kill, median", ours["median_wait_s"], original["median_wait_s"], "s")
    yield "failed writes", *(str(sum(side["errors"].values())) for side in (ours, original)), ""
    yield "lost or doubled writes", *(str(side["lost"] + side["doubled"]) for side in (ours, original)), ""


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
    figures = results["store"]["figures"]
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
        ("memory of a member", "memory_mb", "MiB"),
    ):
        yield _compare(name, figures["minik8s"][key], figures["etcd"][key], unit)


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
    clusters = results["start"]
    yield "", "minik8s", "upstream", "ratio"
    original_s = clusters["kube-apiserver"]["ready_s"]
    yield _compare("start of the default cluster", clusters["default"]["ready_s"], original_s, "s")
    for name, cluster, key, unit in (
        ("… until its first pod is ready", "default", "first_pod_s", "s"),
        ("start of another cluster in the same program", "the next default", "ready_s", "s"),
        ("start with one store, API server and node", "one of each", "ready_s", "s"),
        ("memory of the default cluster", "default", "memory_mib", "MiB"),
        ("memory with one store, API server and node", "one of each", "memory_mib", "MiB"),
    ):
        yield name, figure(clusters[cluster][key], unit), "", ""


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
    rates = results["ingress"]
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


TABLES: dict[str, Callable[[Results], Iterator[Row]]] = {
    "## Method": _method,
    "## Failover": _failover,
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

_HEADLINES = (
    ("longest API write during 20 leader failovers", _failover, "longest wait for a write"),
    ("puts per second, three store members, 100 clients", _store, "puts/s, 100 clients"),
    (
        "time from a put to its event, 10 watchers and 200 puts per second, median",
        _store,
        "from a put to its event, 10 watchers, every 5 ms, median",
    ),
    (
        "start of a test cluster without fsync: three store members, two API servers, two nodes",
        _start,
        "start of the default cluster",
    ),
    ("requests per second through an Ingress", _http, "requests/s through an Ingress"),
)
_ORIGINALS = {
    _failover: "kube-apiserver on etcd",
    _store: "etcd",
    _start: "kube-apiserver with one etcd",
    _http: "nginx",
}


def headlines(results: Results) -> Iterator[Row]:
    """Yield the table of the README, which repeats rows of the page."""
    yield "", "minik8s", "original"
    for headline, table, name in _HEADLINES:
        _, ours, original, _ = next(row for row in table(results) if row[0] == name)
        yield headline, ours, f"{_ORIGINALS[table]}: {original}"
