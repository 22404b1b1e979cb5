"""What an ordinary user does first on a machine. It runs as root in each guest but the stock one, in a single boot.

Each step starts and deletes its own clusters, and raises AssertionError if it fails. The user's commands and their
output are in the file `transcript` of the shared directory.
"""

import re
import shlex
import sys
import uuid
from collections.abc import Iterator
from contextlib import contextmanager

from tests.machine import readme
from tests.machine.clusters import SHARE, SMALLEST, GuestCluster, require_guest, run
from tests.machine.debian import USER
from tests.machine.systems import SYSTEMS, System

TIMEOUT_S = 900  # by the guest's clock, for one block of commands
SHELL = f"set -o pipefail; shopt -s expand_aliases; alias kubectl='minik8s kubectl'; cd {readme.CLONE}"


def identity(system: System) -> str:
    for command, expected in system.evidence:
        output = _type(command)
        assert expected in output, f"`{command}` does not print {expected}: {output}"
    return _type("echo Linux $(uname --kernel-release), $(python --version)").strip()


def readme_examples(_: System) -> str:
    """Runs the README from `minik8s up` to the example of the store's client."""
    with _default_cluster("readme"):
        output = _type(readme.first_block()[1])
        assert "writes went on after" in output, output
        output = _type(readme.block("minik8s examples"))
        assert "Hello from web-" in output, output
        program = readme.block("from minik8s.store.client")
        output = _type(f"{readme.block('eval')}python -c {shlex.quote(program)}")
        assert "once and in order, across the failover" in output, output
    return "a pod answers, and a watch survives a failover"


def pytest_example(_: System) -> str:
    test = shlex.quote(readme.block("def test_"))
    output = _type(f'cd "$(mktemp -d)"; echo {test} >test_example.py; pytest')
    assert " 1 passed" in output, output
    return output.splitlines()[-1].strip("= ")


def postgres(_: System) -> str:
    """A synchronous replica copies its primary through a Service. Neither runs as root."""
    value = uuid.uuid4().hex
    psql = "bash /config/run.sh psql --no-align --tuples-only --command"
    with _default_cluster("postgres"):
        _type(f"""minik8s up {SMALLEST}
            kubectl apply -f tests/programs/postgres.yaml
            kubectl rollout status statefulset/replica --timeout=150s""")
        insertion = f"SET synchronous_commit = remote_apply; CREATE TABLE notes AS SELECT '{value}'"
        _type(f'kubectl exec replica-0 -- {psql} "{insertion}" --host=primary')
        output = _type(f"kubectl exec replica-0 -- {psql} 'SELECT pg_is_in_recovery(), * FROM notes'")
        assert output.strip() == f"t|{value}", output
        _check_limits("primary-0")
    return "the replica has the primary's row, and the limits are those of a cgroup that the container reads"


def claim(engine: str) -> str:
    """A pod that shares its processes copies a ConfigMap's value to a claim. Another reads it after `down` and `up`."""
    value = uuid.uuid4().hex
    cluster = GuestCluster(USER, engine)
    selection = f"--name {engine}"
    up = f"KUBECONFIG={cluster.kubeconfig} minik8s up {selection}"
    try:
        _type(f"{up} --engine {engine} {SMALLEST}")
        cluster.create("configmaps", "settings", data={"value": value})
        storage = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "32Mi"}}}
        cluster.create("persistentvolumeclaims", "data", spec=storage)
        _run_pod(cluster, "writer", "cp /settings/value /data/value")
        _type(f"minik8s down {selection}\n{up}")
        log = _run_pod(GuestCluster(USER, engine), "reader", "cat /data/value")
        assert log.strip() == value, log
    except Exception:
        cluster.save_logs("claim")
        raise
    finally:
        _type(f"minik8s down --delete {selection}")
    return "the claim has its data after `down` and `up`"


def demo(_: System) -> str:
    try:
        output = _type("scripts/demo")
    finally:
        run(f"cp -r /tmp/minik8s-demo-*/demo/logs {SHARE}/logs-demo", check=False)
    assert "Every proof held." in output, output
    slow = re.findall(r"^  slow  (.+?)  ", output.partition("\nSummary\n")[2], re.MULTILINE)
    return "every proof held" + "".join(f"; slow: {claim}" for claim in slow)


def doctor(_: System) -> str:
    report = _type("minik8s doctor")
    assert re.findall(r"--engine (\w+) +works", report) == ["process", "oci", "fake"], report
    return "all engines work"


STEPS = {
    "identity": identity,
    "readme": readme_examples,
    "pytest": pytest_example,
    "postgres": postgres,
    "claim-process": lambda _: claim("process"),
    "claim-oci": lambda _: claim("oci"),
    "demo": demo,
    "doctor": doctor,
}


@contextmanager
def _default_cluster(step: str) -> Iterator[None]:
    """Deletes the cluster that the block has started, and saves its logs and events first."""
    try:
        yield
    except Exception:
        _type("kubectl get events || true")
        raise
    finally:
        run(f"cp -r ~{USER}/.local/share/minik8s/*/logs {SHARE}/logs-{step}", check=False)
        _type("minik8s down --delete")


def _check_limits(pod: str) -> None:
    """Compares the limits of postgres.yaml with those that the container reads, and with the kernel's."""
    expected = [str(256 * 2**20), "100000", "100000"]
    seen = _type(f"kubectl exec {pod} -- cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/cpu.max")
    assert seen.split() == expected, seen
    cgroup = run("grep -lx postgres /proc/[0-9]*/comm | sed -n '1s/comm/cgroup/p' | xargs cut -d: -f3").strip()
    enforced = run(f"cd '/sys/fs/cgroup{cgroup}'; cat memory.max cpu.max")
    assert enforced.split() == expected, f"{cgroup}: {enforced}"


def _run_pod(cluster: GuestCluster, name: str, script: str) -> str:
    mounts = [{"name": "data", "mountPath": "/data"}, {"name": "settings", "mountPath": "/settings"}]
    container = {"name": "main", "image": "any", "command": ["sh", "-c", script], "volumeMounts": mounts}
    volumes = [
        {"name": "data", "persistentVolumeClaim": {"claimName": "data"}},
        {"name": "settings", "configMap": {"name": "settings"}},
    ]
    spec = {"restartPolicy": "Never", "shareProcessNamespace": True, "containers": [container], "volumes": volumes}
    cluster.create("pods", name, spec=spec)
    reason, log = cluster.finish_pod(name)
    assert reason == "Completed", f"{reason}: {log}"
    return log


def _type(lines: str) -> str:
    """Runs lines in a new login shell of the user, and returns their output."""
    transcript = SHARE / "transcript"
    with transcript.open("a") as file:
        print(f"\n$ {lines.strip()}", file=file)
    return run(f"{SHELL}\n{lines}", owner=USER, transcript=transcript, timeout_s=TIMEOUT_S)


def main() -> int:
    require_guest()
    system, step = sys.argv[1:]
    try:
        print(f"ok      {step}: {STEPS[step](SYSTEMS[system])}")
    except Exception as error:
        print(f"FAILED  {step}: {type(error).__name__}: {error}")
        run(f"journalctl --boot >{SHARE}/journal", check=False)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
