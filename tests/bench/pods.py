"""What starting a pod takes: our runtime with the engine `oci`, as root and as a user, and a stock containerd as root.

Turn by turn, on one machine. All use runc, overlayfs, the profile RuntimeDefault and the same CNI plugins (bridge,
host-local, portmap), in a network namespace of their own. Needs root, to become the user.

    scripts/bench pods
    scripts/bench pods --rounds 20 --only oci,containerd
"""

import argparse
import asyncio
import contextlib
import json
import math
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from itertools import pairwise
from pathlib import Path

from minik8s.node.runtime.engines.oci import cni
from minik8s.wire.cri import api_pb2 as cri
from tests.conformance.containerd.daemon import remove_pods, running_containerd
from tests.conformance.containerd.ours import running_oci
from tests.e2e.harness import AS_NOBODY, NOBODY, ROOT, interpreter_of_anyone
from tests.helpers.waiting import until
from tests.node.runtime.process import Runtime

STEPS = ("sandbox", "container", "removal")
PLUGINS = Path("/usr/lib/cni")
INSIDE = "MINIK8S_BENCH_INSIDE"


def use_bridge(home: Path, subnet: str, *, masquerade: bool) -> None:
    """Instead of the tests' own network."""
    for plugin in PLUGINS.iterdir():
        if plugin.name != "loopback":
            (home / "cni" / plugin.name).symlink_to(plugin)
    network = cni.default_network(subnet, str(home / "addresses"))
    bridge, portmap = network.plugins
    plugins = [bridge | {"bridge": f"br{subnet.split('.')[1]}", "ipMasq": masquerade}, portmap]
    document = {"cniVersion": "0.4.0", "name": "bench", "plugins": plugins}
    (home / "net.d/00-bridge.conflist").write_text(json.dumps(document))


async def start_pod(runtime: Runtime, name: str) -> list[float]:
    """Seconds of each step."""
    pod = runtime.sandbox_config(name)
    options = pod.linux.security_context.namespace_options
    options.pid = cri.NamespaceMode.CONTAINER
    profile = cri.SecurityProfile(profile_type=cri.SecurityProfile.RuntimeDefault)
    security = cri.LinuxContainerSecurityContext(namespace_options=options, seccomp=profile)
    times = [time.perf_counter()]
    sandbox = await runtime.client.run_sandbox(pod)
    times.append(time.perf_counter())
    linux = cri.LinuxContainerConfig(security_context=security)
    await runtime.launch(sandbox, pod, "m", "sleep", "1000", linux=linux)
    times.append(time.perf_counter())
    await runtime.client.stop_sandbox(sandbox)
    await runtime.client.remove_sandbox(sandbox)
    times.append(time.perf_counter())
    return [after - before for before, after in pairwise(times)]


@contextlib.asynccontextmanager
async def running_rootless(home: Path, line: Sequence[str], env: Mapping[str, str]) -> AsyncIterator[Runtime]:
    """Ours, by the user nobody."""
    os.chown(home, NOBODY, NOBODY)
    home.chmod(0o755)
    command = [*AS_NOBODY, *line, "-m", "tests.bench.confined", str(home)]
    async with running_oci(home, line=command, env=env, has_image=True) as runtime:
        yield runtime


def starters() -> dict[str, Callable[[Path], AbstractAsyncContextManager[Runtime]]]:
    """By name; ours have the same interpreter."""
    found = interpreter_of_anyone()
    if found is None:
        raise SystemExit("no interpreter and packages here that another user can read")
    (*line, _, code), env = found
    line = line[len(AS_NOBODY) :]
    env = env | {"PYTHONPATH": f"{env.get('PYTHONPATH', '')}:{ROOT}"}
    return {
        "oci": lambda home: running_oci(home, line=[*line, "-c", code], env=env),
        "rootless": lambda home: running_rootless(home, line, env),
        "containerd": lambda home: running_containerd(home, snapshotter="overlayfs"),
    }


async def main(rounds: int, names: Sequence[str], *, masquerade: bool, as_json: bool) -> None:
    async with contextlib.AsyncExitStack() as stack:
        runtimes = {}
        for number, (name, running) in enumerate(starters().items()):
            if name not in names:
                continue
            home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="m8s-", ignore_cleanup_errors=True)))
            runtimes[name] = runtime = await stack.enter_async_context(running(home))
            use_bridge(home, f"10.{number + 200}.0.0/24", masquerade=masquerade)

            async def is_bridged(runtime: Runtime = runtime) -> bool:
                await runtime.client.run_sandbox(runtime.sandbox_config("first"))
                address = (await runtime.client.pod_view("uid-first")).sandboxes[0].ip
                await remove_pods(runtime.client)
                return address.startswith("10.")

            await until(is_bridged)
        times: dict[str, list[list[float]]] = {name: [] for name in runtimes}
        for number in range(rounds):
            for name in (*names[number % len(names) :], *names[: number % len(names)]):
                times[name].append(await start_pod(runtimes[name], f"p{number}"))
        if as_json:
            print(json.dumps({name: statistics.median(_starts_ms(found)) for name, found in times.items()}))
        else:
            report(times)


def _starts_ms(rounds: Sequence[Sequence[float]]) -> list[float]:
    """The times until the container runs, shortest first."""
    return sorted(sum(steps[:2]) * 1000 for steps in rounds)


def report(times: Mapping[str, Sequence[Sequence[float]]]) -> None:
    """Milliseconds, and how the medians compare with the first one's."""
    first = 0.0
    for name, found in times.items():
        steps = ", ".join(
            f"{step} {statistics.median(column) * 1000:.0f}"
            for step, column in zip(STEPS, zip(*found, strict=True), strict=True)
        )
        totals = _starts_ms(found)
        middle, worst = statistics.median(totals), totals[math.ceil(len(totals) * 0.99) - 1]
        first = first or middle
        print(f"{name:11} pod started in {middle:.0f} ms, p99 {worst:.0f} ms, {middle / first:.2f} times; {steps} ms")


if __name__ == "__main__":
    if INSIDE not in os.environ:
        script = f'mount --make-rshared / && ip link set lo up && {INSIDE}=1 exec "$@"'
        line = ["unshare", "--net", "--mount", "--propagation", "private", "sh", "-c", script, "sh", sys.executable]
        raise SystemExit(subprocess.call([*line, *sys.orig_argv[1:]]))
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=50)
    parser.add_argument("--only", default="oci,rootless,containerd", help="Which, by name.")
    parser.add_argument("--masquerade", action="store_true", help="as our own default network, which costs two rules")
    parser.add_argument("--json", action="store_true", help="print the median start of each, in milliseconds")
    args = parser.parse_args()
    asyncio.run(main(args.rounds, args.only.split(","), masquerade=args.masquerade, as_json=args.json))
