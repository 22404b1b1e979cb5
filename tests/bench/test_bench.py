"""The benches run, and print what the manual names; their figures are judged by people, on a quiet machine."""

import argparse
import asyncio
import json
import os
import shutil
import subprocess
import sys

import pytest

from minik8s.api import errors
from tests.bench import (
    api,
    catchup,
    commands,
    failover,
    fairness,
    growth,
    growth_parts,
    large,
    large_deployment,
    nodes,
    operator_requests,
    overload,
    scale,
    schedule,
    scheduler,
    sizes,
    start,
    store_cpu,
    sweep,
    ui,
    writes,
)
from tests.bench.h2load import has_h2load
from tests.bench.store import ECHOED, OTHERS, UNARY, run, run_large, run_memory
from tests.chaos.cluster import has_etcd
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.sim.store.virtual_loop import run as run_virtual


@pytest.mark.long
@pytest.mark.release
@pytest.mark.skipif(not (has_h2load() and has_etcd()), reason="needs Debian's nghttp2-client and etcd-server")
def test_store_benchmark_reports_a_ratio_to_etcd_for_every_workload():
    found = asyncio.run(run(1, (*UNARY, *OTHERS), 0.3, failovers=1))
    assert set(found["ratios"]) == {*UNARY, *OTHERS}
    assert set(found["of_echo"]) == set(ECHOED)
    assert all(ratio > 0 for ratio in found["ratios"].values())


@pytest.mark.long
@pytest.mark.release
def test_memory_benchmark_measures_a_member_before_and_after_its_puts():
    figures = asyncio.run(run_memory(1, 20_000, "no etcd"))["figures"]["minik8s"]
    assert figures["memory_mb"] > figures["memory_empty_mb"] > 0


@pytest.mark.long
@pytest.mark.release
def test_cpu_time_of_members_is_measured_with_and_without_ids():
    costs = asyncio.run(store_cpu.measure(1, 0.1, "no etcd", None))["minik8s"]
    assert set(costs) == {*store_cpu.ROWS, *(f"{row}_id" for row in store_cpu.ROWS_WITH_IDS)}
    assert all(cost["members_us"] > cost["leader_us"] > 0 for cost in costs.values())


@pytest.mark.long
@pytest.mark.release
def test_memory_of_sessions_is_measured():
    found = asyncio.run(store_cpu.session_memory(10))
    assert found["writes"] == 1000 and found["after_mib"] > 0


@pytest.mark.long
@pytest.mark.release
def test_large_store_benchmark_reports_memory_snapshot_size_and_startup_time():
    found = asyncio.run(large.measure(2000))
    assert found["memory_bytes_per_key"] > 0 and found["snapshot_mb"] >= 0 and found["start_up_s"] > 0


@pytest.mark.long
@pytest.mark.release
def test_benchmark_of_long_requests_reports_their_times_and_the_longest_put():
    figures = asyncio.run(run_large(1, 2000, "no etcd", fill="random-puts"))["figures"]["minik8s"]
    assert all(figures[name] > 0 for name in ("restart_s", "replay_s", "list_s", "hash_longest_put_ms", "delete_s"))


@pytest.mark.long
@pytest.mark.release
def test_store_catch_up_benchmark_reports_duration_and_put_latency():
    found = asyncio.run(catchup.measure(5))
    assert found["catch_up_s"] > 0 and found["put_ms"]["during"]["count"] > 0


@pytest.mark.long
@pytest.mark.release
def test_cpu_cost_of_requests_is_measured():
    found = asyncio.run(writes.measure(tuple(writes.JOBS), rounds=1, count=2))
    assert set(found) == set(writes.JOBS)
    assert all(cost["least_us"] > 0 for cost in found.values())


@pytest.mark.long
@pytest.mark.release
def test_api_benchmark_reports_throughput_latency_and_cpu():
    wanted = ("create_pods_16", "get_pods_16", "patch_pods_16", "watch_100")
    found = asyncio.run(api.run(("minik8s_1",), wanted, 2.0))["minik8s_1"]
    for name in wanted:
        assert set(found[name]) == {"per_s", "p50_ms", "p99_ms", "cpu_ms", "store_cpu_ms"}
        assert found[name]["per_s"] > 0


@pytest.mark.long
@pytest.mark.release
def test_impact_of_a_greedy_user_on_others_is_measured():
    """No time is left after the TLS handshake, as on a busy machine. Each client still asks once."""
    found = asyncio.run(fairness.measure(("get",), rounds=1, clients=8, seconds=0, modes=("on",)))
    assert found["get_on"]["factor"] > 0 and found["get_on"]["greedy_per_s"] > 0


@pytest.mark.long
@pytest.mark.release
@scenario
async def test_flood_is_measured(tmp_path):
    async with overload.ours(tmp_path, "--stores=1", "--apiservers=1", "--nodes=1") as system:
        base_per_s = round(await overload.measure_capacity(system, seconds=1))
        results = await overload.measure(system, ["user"], [2], seconds=1, connections=64, base_per_s=base_per_s)
        assert (await overload.measure_batch(system, 50, 10))["statuses"] == {201: 50}
    figures = results["user x2"]
    assert figures["wanted_per_s"] == 2 * base_per_s > 0
    assert figures["offered_factor"] > 0 and figures["memory_peak_mib"] > 0 and figures["nodes_changed"] == "none"
    assert any(line.startswith("429 within 1 s") for line in overload.table("minik8s", results))


@pytest.mark.long
@pytest.mark.release
def test_requests_of_an_operator_are_measured_on_one_and_on_many_connections():
    results = asyncio.run(operator_requests.run(None, rounds=1, count=64))
    assert results["minik8s"]["apply, 1"]["cpu_ms"] > 0
    assert results["minik8s"]["create, 64"]["cpu_ms"] > 0
    assert len(list(operator_requests.table(results))) == 11


@pytest.mark.long
@pytest.mark.release
def test_commands_are_measured():
    results = commands.measure(rounds=1)
    assert all(results[command]["minik8s"]["cpu_ms"] > 0 for command in commands.STOCK_COMMANDS)
    assert any(line.startswith("minik8s store get") for line in commands.table(results))


@pytest.mark.long
@pytest.mark.release
def test_commands_and_methods_are_measured_at_each_size():
    results = sizes.measure([1])
    assert all(row["cpu_ms"] > 0 for rows in results.values() for row in rows)
    assert results["StoreClient.put"][0]["baseline_cpu_ms"] > 0
    assert any(line.startswith("kubectl get pods -A") for line in sizes.table(results))


@pytest.mark.long
@pytest.mark.release
def test_cluster_start_is_measured():
    found = start.ours(0.1, stores=1, apiservers=1, nodes=1, engine="fake")
    assert 0 < found["ready_s"] < found["first_pod_s"]
    assert found["memory_mib"] > 0


@pytest.mark.parametrize("profile", scheduler.PROFILES)
def test_scheduler_benchmark_reports_cpu_and_pods_per_second(profile):
    found = asyncio.run(scheduler.measure(profile, 150, 40))
    assert found["cpu_ms"] > 0 and found["pods_per_s"] > 0


@pytest.mark.long
@pytest.mark.release
def test_standalone_scheduler_is_measured(monkeypatch):
    monkeypatch.setattr(schedule, "SINGLE", 4)
    wanted = argparse.Namespace(nodes="2", pods=10, only="plain,preemption", reference=None, json=True)
    found = asyncio.run(schedule.run(wanted))
    assert [one["pods"] for one in found] == ["plain", "preemption"]
    assert all(one["pods_per_s"] > 0 and one["memory_mb"] > 0 for one in found)


@pytest.mark.long
@pytest.mark.release
def test_scale_benchmark_reports_pod_throughput_requests_and_memory(monkeypatch):
    monkeypatch.setattr(scale, "SETTLE_S", 0)
    figures = scale.run(2, 4, 1, None)
    each = figures[scale.OURS]
    assert each["requests"]["POST pods"] == 1
    assert each["events"] >= 5
    assert each["pods_per_s"] > 0 and each["deleted_s"] > 0
    assert each["memory_mib"]["apiserver-0"] > 0
    assert any("POST pods/binding" in line for line in scale.table(figures))


@pytest.mark.long
@pytest.mark.release
def test_nodes_benchmark_restarts_each_kind_of_component_and_loses_nothing():
    results = nodes.run(3, 4, flags=("--stores=1", "--apiservers=1"))
    steps = results["steps"]
    assert {"up", "pods", "restart store-0", "restart nodes", "down", "up again"} <= set(steps)
    assert (results["lost_nodes"], results["lost_pods"]) == (0, 0)
    assert steps["up again"]["memory_mib"]["nodes"] > 0
    assert any("apiserver" in line for line in nodes.step_lines("up", steps["up"]))


@pytest.mark.long
@pytest.mark.release
def test_ui_performance_is_measured():
    found = ui.measure(2, 20, run_s=1, seconds=0.5)
    assert found["recorded"]["file_mib"] > 0 and found["live"]["server_mib"] > 0
    assert all(page["first_view_s"] > 0 and page["frames_per_s"] > 0 for page in found.values())


@pytest.mark.long
@pytest.mark.release
@pytest.mark.skipif(os.getuid() != 0 or not shutil.which("containerd"), reason="needs root and containerd")
def test_pod_benchmark_reports_the_start_with_each_runtime():
    command = [sys.executable, "-m", "tests.bench.pods", "--rounds=1", "--json"]
    assert json.loads(subprocess.check_output(command)).keys() == {"oci", "rootless", "containerd"}


def test_p99_latency_counts_only_requests_between_two_metrics_scrapes():
    def metrics(*counts):
        name, bounds = "apiserver_request_duration_seconds_bucket", ("0.1", "1.0", "+Inf")
        return "".join(f'{name}{{verb="GET",le="{le}"}} {count}\n' for le, count in zip(bounds, counts, strict=True))

    assert scale.p99_s(metrics(0, 0, 50), metrics(98, 99, 150)) == 1.0


def test_median_counts_a_request_type_missing_from_a_round_as_zero():
    rounds = [{"cpu_ms": 2.0, "requests": {"GET pods": 3.0}}, {"cpu_ms": 4.0, "requests": {}}]
    assert scale.median(rounds) == {"cpu_ms": 3.0, "requests": {"GET pods": 1.5}}


def test_median_of_two_rounds_is_short_enough_for_a_column():
    assert scale.median([{"cpu_ms": 0.1}, {"cpu_ms": 0.2}]) == {"cpu_ms": 0.15}


@pytest.mark.long
@pytest.mark.release
def test_fault_sweep_benchmark_reports_disturbances_cpu_and_memory():
    only = ("slow", "lost", "killed")
    arguments = [f"--only={kind}:create:configmaps:default/home-page:1" for kind in only]
    found = sweep.measure(1, ["--clusters=2", *arguments])
    assert (found["disturbances"], found["findings"]) == (len(only), 0)
    assert found["cpu_s"] > 0 and found["peak_memory_mib"] > 0


def test_growth_benchmark_has_a_row_for_each_figure():
    results = {part.__name__: {scale.OURS: [part(12)] * 2} for part in (growth_parts.policies, growth_parts.nftables)}
    lines = list(growth.table(results))
    assert [line.partition(":")[0] for line in lines[1:] if not line.startswith(" ")] == ["policies", "nftables"]
    assert len(lines) == 7


@pytest.mark.parametrize("component", ["controllers", "scheduler"])
def test_large_deployment_benchmark_runs_and_counts_writes(component):
    figures = run_virtual(large_deployment.measure(component, 2, 5, extras=large_deployment.EXTRAS))
    assert figures["created"]["writes"] > 0


@pytest.mark.long
@scenario
async def test_failover_benchmark_counts_errors_and_reports_no_false_lost_writes():
    class Transport:
        """The API in this process, which refuses one request for each fault."""

        def __init__(self):
            self.watch = api.as_user(ADMIN).watch

        async def call(self, request):
            await asyncio.sleep(0.02)
            if refusals:
                raise refusals.pop()
            return await api.as_user(ADMIN).call(request)

        async def close(self):
            pass

    async def fault():
        refusals.append(errors.timeout("on purpose"))

    refusals = []
    async with local_api() as api:
        figures = await failover.measure(failover.Target(lambda _: Transport(), fault), 1)
    assert (sum(figures["errors"].values()), figures["lost"], figures["doubled"]) == (1, 0, 0)
    assert figures["writes"] > 0 and figures["longest_wait_s"] > 0
