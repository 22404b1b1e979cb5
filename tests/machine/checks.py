"""What the tour checks in a running guest. Each check returns what it saw, or raises AssertionError."""

import re
import shlex
import time
from pathlib import Path

from tests.machine import readme
from tests.machine.clusters import SMALLEST, GuestCluster, run, wait_for
from tests.machine.debian import USER_STOP_DELAY_S
from tests.machine.steps import Step

RESOURCES = {"cpu", "memory", "pids"}

# The trial clusters of `doctor` take minutes here, so they run only with --doctor-trials.
DOCTOR_WITHOUT_TRIALS = """
from minik8s.cli import doctor, engine_smoke_test
engine_smoke_test.try_engine = lambda *_, **__: engine_smoke_test.EngineTrial()
doctor.command()
"""
PROCESSES_MAX = 30
LIMITS = {"cpu": "100m", "memory": "32Mi"}
EXCEED_LIMITS = f"""
bash -c 'TIMEFORMAT="cpu %P"; for try in 1 2; do time for ((i = 0; i < 6000; i++)); do :; done; done'
sh -c 'for i in $(seq {PROCESSES_MAX}); do sleep 60 & done'
exec dd if=/dev/zero of=/dev/null bs=48M count=1
"""
OUTSIDE_SERVER = """
ip netns add outside; ip link add lan type veth peer name lan netns outside
ip address add 192.0.2.1/24 dev lan; ip link set lan up
ip -n outside address add 192.0.2.2/24 dev lan; ip -n outside link set lan up
nsenter --net=/run/netns/outside busybox httpd -h /etc
"""


def start(cluster: GuestCluster, step: Step) -> str:
    line = f"minik8s up --name {cluster.engine} --engine {cluster.engine} {SMALLEST}"
    line += f" --extra-config kubelet.pod-max-pids={PROCESSES_MAX}"
    line = _in_scope(line, cluster.owner, step)
    try:
        cluster.run(line)
    except AssertionError as refusal:
        command = re.search(r"sudo ufw .+", str(refusal))
        if not command:
            raise
        report = _doctor_without_trials(cluster, step)
        assert command[0] in report, f"`up` asks for `{command[0]}`, but `doctor` says:\n{report}"
        run(command[0])
        cluster.run(line)
        return f"it runs after `{command[0]}`, which `up` and `doctor` have asked for"
    return "it runs"


def doctor(owner: str) -> str:
    report = run("minik8s doctor", owner=owner)
    assert re.findall(r"--engine (\w+) +works", report) == ["process", "oci", "fake"], report
    return "all engines work"


def limits(cluster: GuestCluster, step: Step) -> str:
    """Compares what `doctor` says with what happens to a pod that exceeds each limit."""
    cluster.create_pod("greedy", EXCEED_LIMITS, resources={"limits": LIMITS})
    reason, log = cluster.finish_pod("greedy")
    assert reason in ("Completed", "OOMKilled"), f"{reason}: {log}"
    cpu_percent = max(map(float, re.findall(r"cpu ([\d.]+)", log)))
    is_enforced = {"cpu": cpu_percent < 15, "memory": reason == "OOMKilled", "pids": "Cannot fork" in log}
    enforced = {resource for resource in RESOURCES if is_enforced[resource]}
    seen = f"enforced are {sorted(enforced)} ({cpu_percent:.0f} % of a core, {reason})"
    report = _doctor_without_trials(cluster, step)
    assert re.search("--engine oci +works", report), report
    unenforced = set(" ".join(re.findall(r"limits of (.+?) are not enforced", report)).split())
    if "limits of memory miss short peaks" in report:  # The pod's peak may be seen or missed.
        unenforced.add("memory")
        enforced.discard("memory")
    promised = RESOURCES - unenforced
    assert enforced == promised, f"{seen}, but `doctor` says:\n{report}"
    expected = step.limits_of_root if cluster.owner == "root" else step.limits_of_user
    assert enforced == set(expected.split()), f"{seen}, but the machine allows: {expected}\n{report}"
    return f"{seen}, as `doctor` says"


def readme_example(cluster: GuestCluster) -> str:
    lines = readme.block("minik8s examples")
    output = cluster.run(f'cd "$(mktemp -d)"\n{lines}')
    assert "Hello from web-" in output, output
    return output.splitlines()[-1]


def service_name(cluster: GuestCluster) -> str:
    """A pod calls the README's Service after the machine has replaced its files, as it does in a new network."""
    home = cluster.run("echo $HOME").strip()
    signal = Path(home, ".local/share/minik8s", cluster.engine, "volumes/host-paths-node-0/signal/replaced")
    script = "echo waiting; until [ -e /data/replaced ]; do sleep 0.3; done"
    script += "; curl -sSm 20 --retry 3 --retry-all-errors web:8080"
    cluster.create_pod("client", script, volume={"hostPath": {"path": "/signal"}})
    wait_for(lambda: cluster.log("client"), "the start of the pod")
    run("for file in /etc/hosts /run/systemd/resolve/*.conf; do cp -p $file $file.new; mv $file.new $file; done")
    signal.touch()
    _, log = cluster.finish_pod("client")
    cluster.run("kubectl delete deployment/web service/web --wait=false")
    assert "Hello from web-" in log, log
    return log.splitlines()[-1]


def logging_out(*clusters: GuestCluster) -> str:
    sessions = "loginctl show-session --value -p State $(loginctl list-sessions --no-legend | awk '{print $1}')"
    wait_for(lambda: set(run(sessions).split()) <= {"closing"}, "the end of all sessions")
    logs = {cluster: cluster.log("writer") for cluster in clusters}
    time.sleep(USER_STOP_DELAY_S + 2)  # Nothing shows that systemd has decided not to act.
    for cluster, before in logs.items():
        after = cluster.log("writer")
        assert before and after.startswith(before), f"the pod of {cluster.engine} has restarted"
        wait_for(lambda cluster=cluster, after=after: len(cluster.log("writer")) > len(after), "further writes")
    return "clusters and pods still run"


def nfs_volume(cluster: GuestCluster) -> str:
    run("mkdir -p /export; echo '/export 127.0.0.1(rw,no_root_squash,no_subtree_check)' >/etc/exports")
    run("printf '[nfsd]\\ngrace-time=10\\n' >/etc/nfs.conf; systemctl start nfs-server")
    volume = {"nfs": {"server": "127.0.0.1", "path": "/export"}}
    cluster.create_pod("nfs", f"stat -f -c %T /data >/data/{cluster.engine}", volume=volume)
    reason, log = cluster.finish_pod("nfs")
    assert reason == "Completed", log
    assert Path("/export", cluster.engine).read_text() == "nfs\n"
    return "the server has the pod's file"


def internet(cluster: GuestCluster) -> str:
    """After the manual's commands, a pod reaches a server that has no route back to it, in a network of the guest."""
    run(OUTSIDE_SERVER)
    commands = re.findall(r"### The internet.*?```\n(.*?)```", Path("network.md").read_text(), re.DOTALL)[0]
    number = re.findall(r"m8s-(\d+)", run("ip link"))[0]
    run(re.sub(r"\bN\b", number, commands))
    cluster.create_pod("outgoing", "busybox timeout 10 busybox wget -qO- 192.0.2.2/hostname")
    result = cluster.finish_pod("outgoing")
    assert result == ("Completed", "guest\n"), result
    return "a pod reaches a server outside"


def deletion(*clusters: GuestCluster) -> str:
    for cluster in clusters:
        cluster.run(f"minik8s down --delete --name {cluster.engine}")
        assert not cluster.directory.exists()
    mounts = "grep -sh /share/minik8s /proc/[0-9]*/mountinfo || true"
    cgroups = "find /sys/fs/cgroup -name 'kubepods*' -o -name 'minik8s-*'"
    left = run(f"{mounts}; {cgroups}; losetup; ip route show root 10.0.0.0/8 table all")
    assert not left, left
    return "no mount, cgroup, loop device or route is left"


def _doctor_without_trials(cluster: GuestCluster, step: Step) -> str:
    line = shlex.join(["python3", "-c", DOCTOR_WITHOUT_TRIALS])
    return cluster.run(_in_scope(line, cluster.owner, step), check=False)


def _in_scope(line: str, owner: str, step: Step) -> str:
    if not step.scope_options:
        return line
    manager = "--system" if owner == "root" else "--user"
    shell_that_stays = shlex.join(["bash", "-c", f"{line}; exit $?"])
    return f"systemd-run --quiet {manager} {step.scope_options} {shell_that_stays}"
