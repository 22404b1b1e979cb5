"""A cluster of real processes, driven as a user would: by `minik8s` and a stock kubectl."""

import functools
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import weakref
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from minik8s.cluster.directory.addresses import network_lock_name
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.processes.crashes import find_crashes
from minik8s.cluster.processes.process_identity import Process
from minik8s.cluster.processes.supervisor_state import read_state, reserve_host_wide_name
from tests.helpers.ports import free_port
from tests.helpers.waiting import wait_until

ROOT = Path(__file__).resolve().parents[2]
MINIK8S = str(Path(sys.executable).with_name("minik8s"))
UP_TIMEOUT_S = 300


def find_kubectl() -> str | None:
    """$KUBECTL; else the 1.31 that lies beside a dispatcher; else what PATH has."""
    if given := os.environ.get("KUBECTL"):
        return given
    found = shutil.which("kubectl")
    if found is None:
        return None
    versioned = Path(found).resolve().with_name("kubectl.1.31")
    return str(versioned) if versioned.exists() else found


NOBODY = 65534
AS_NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
_GRANTS = "65534:300000:65536\n"
# In a mount namespace, so that the machine's own files stay as they are.
_WITH_GRANTS = 'mount --bind "$0" /etc/subuid && mount --bind "$0" /etc/subgid && exec "$@"'


def granting_ids(directory: Path) -> list[str]:
    """What to put before a command of the user nobody that is to have the ids of others, too."""
    (directory / "grants").write_text(_GRANTS)
    return ["unshare", "--mount", "sh", "-c", _WITH_GRANTS, str(directory / "grants")]


@functools.cache
def interpreter_of_anyone() -> tuple[list[str], dict[str, str]] | None:
    """A command line and environment with which any user can run minik8s, if they may read it."""
    check = "import subprocess, sys, grpc, minik8s; subprocess.run([sys.executable, '-c', ''], check=True)"
    environment = {"PATH": "/usr/bin:/bin", "PYTHONDONTWRITEBYTECODE": "1"}
    line = [*AS_NOBODY, sys.executable, "-c"]
    if subprocess.run([*line, check], capture_output=True, cwd="/", env=environment).returncode:
        return None
    return [*line, "from minik8s.cli.entry import run; run()"], environment


class Cluster:
    """One named cluster below `data_directory`."""

    def __init__(self, data_directory: Path, name: str = "e2e") -> None:
        self.name, self.data_directory = name, data_directory
        self.directory = data_directory / name
        self.kubeconfig = data_directory / f"{name}.kubeconfig"
        self.environment = os.environ | {"HOME": str(data_directory), "KUBECACHEDIR": str(data_directory / "cache")}
        self.environment.pop("KUBECONFIG", None)

    def minik8s(
        self, command: str, *args: str, check: bool = True, timeout_s: float = UP_TIMEOUT_S
    ) -> subprocess.CompletedProcess[str]:
        line = [MINIK8S, *command.split(), "--name", self.name, "--data-dir", str(self.data_directory), *args]
        if command == "down" and check:
            crashed = find_crashes(self.directory)
            assert not crashed, "components crashed, and the supervisor restarted them: " + "; ".join(crashed)
        try:
            return run(line, check=check, environment=self.environment, timeout_s=timeout_s)
        finally:
            self._keep_network()

    def _keep_network(self) -> None:
        """Keep new clusters of other tests off this one's network, for as long as this object lives.

        They have other data directories, so they cannot see a cluster that is stopped, or deleted until its restore.
        """
        with suppress(OSError):  # The network is already kept.
            if record := load_cluster(self.directory):
                promise = reserve_host_wide_name(f"{network_lock_name(record.network)} promised")
                weakref.finalize(self, promise.close)

    def up(self, *args: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        return self.minik8s("up", "--kubeconfig", str(self.kubeconfig), "--wait", "240", *args, check=check)

    def down(self, *args: str) -> subprocess.CompletedProcess[str]:
        return self.minik8s("down", *args)

    def kubectl(self, *args: str, check: bool = True, stdin: str = "", timeout_s: float = 300) -> str:
        """Standard output and error of kubectl, together."""
        return self.kubectl_run(*args, check=check, stdin=stdin, timeout_s=timeout_s).stdout

    def kubectl_run(
        self, *args: str, check: bool = True, stdin: str = "", timeout_s: float = 300
    ) -> subprocess.CompletedProcess[str]:
        line = self.kubectl_line(*args)
        done = run(line, check=check, environment=self.environment, stdin=stdin, timeout_s=timeout_s)
        # Older releases of kubectl can read the server's first, empty message before they have set up their streams.
        done.stdout = re.sub(
            r"E\d{4} .* websocket\.go:\d+\] Unknown stream id 1, discarding message\n", "", done.stdout
        )
        return done

    def kubectl_line(self, *args: str) -> list[str]:
        """Return the command line for the stock kubectl, or for ours on a machine that has none."""
        kubectl = find_kubectl()
        program = [kubectl] if kubectl else [MINIK8S, "kubectl"]
        return [*program, "--kubeconfig", str(self.kubeconfig), *args]

    def get(self, *args: str) -> dict:
        said = self.kubectl("get", *args, "-o", "json")
        return json.loads(said[said.index("{") :])  # It may warn first, as when it had to wait.

    def processes(self) -> dict[str, Process]:
        """What the supervisor says runs now, itself included."""
        state = read_state(self.directory)
        if state is None:
            return {}
        found = {task.name: task.process for task in state.tasks if task.process}
        return found | {"supervisor": state.supervisor}

    def logs(self) -> str:
        """The end of every component's log, for a failed test's report."""
        found = sorted((self.directory / "logs").glob("*.log"))
        return "\n".join(f"== {path.name}\n{path.read_text(errors='replace')[-3000:]}" for path in found)


def run(
    line: list[str],
    *,
    check: bool = True,
    environment: dict[str, str] | None = None,
    stdin: str = "",
    timeout_s: float = 300,
) -> subprocess.CompletedProcess[str]:
    """Run to the end; a failure shows what was printed."""
    done = subprocess.run(
        line,
        input=stdin,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env=environment,
        timeout=timeout_s,
    )
    assert not (check and done.returncode), f"{' '.join(line)} failed with {done.returncode}:\n{done.stdout}"
    return done


def below(directory: Path) -> Iterator[Path]:
    """All that is there; what goes meanwhile, as files of pods and cgroups do, is passed over."""
    for place, directories, files in os.walk(directory):
        yield from (Path(place, name) for name in (*directories, *files))


def strays(directory: Path) -> list[str]:
    """Processes that work below `directory`, name it in their arguments, or belong to containers there."""
    found = []
    for path in Path("/proc").glob("[0-9]*"):
        if path.name == str(os.getpid()):
            continue
        try:
            place, line = str((path / "cwd").readlink()), (path / "cmdline").read_bytes()
            is_member = f"MINIK8S_CONTAINER={directory}/".encode() in (path / "environ").read_bytes()
        except OSError:
            continue
        if is_member or place.startswith(str(directory)) or str(directory).encode() in line:
            found.append(f"{path.name}: {line.replace(bytes(1), b' ').decode(errors='replace')[:200]} (in {place})")
    return found


class Etcd:
    """A stock etcd of one member, over plain HTTP on loopback."""

    def __init__(self, directory: Path) -> None:
        self.url = f"http://127.0.0.1:{free_port()}"
        peer = f"http://127.0.0.1:{free_port()}"
        line = ["etcd", "--data-dir", str(directory), "--listen-client-urls", self.url]
        line += ["--advertise-client-urls", self.url, "--listen-peer-urls", peer]
        line += ["--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}", "--unsafe-no-fsync"]
        directory.mkdir(parents=True)
        with (directory / "log").open("wb") as log:
            self._process = subprocess.Popen(line, stdout=log, stderr=log)
        wait_until(self._answers, "etcd")

    def _answers(self) -> bool:
        host, port = self.url.removeprefix("http://").split(":")
        try:
            socket.create_connection((host, int(port)), timeout=1).close()
        except OSError:
            return False
        return True

    def stop(self) -> None:
        self._process.send_signal(signal.SIGKILL)
        self._process.wait()
