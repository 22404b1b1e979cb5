"""The README's first example runs with `--engine auto`, and with oci, its image `any` is isolated.

test_bare_machine.py and the tests of the installation run it with the default engine.
"""

import json
import os
import shlex
import shutil
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.e2e.harness import AS_NOBODY, NOBODY, ROOT, granting_ids, interpreter_of_anyone, run, strays
from tests.e2e.own_network import threads_in_own_network
from tests.helpers import tutorials
from tests.helpers.waiting import wait_until
from tests.testing.user_project import SMALL

_MISSING = [program for program in ("runc", "nft", "ip", "busybox", "curl") if not shutil.which(program)]
pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(os.getuid() != 0, reason="needs root: becomes another user"),
    pytest.mark.skipif(bool(_MISSING), reason=f"needs {_MISSING}"),
]

# Each user namespace has this limit for itself, so that of the machine stays as it is.
_WITHOUT_USER_NAMESPACES = [
    *(sys.executable, "-c", "import sys, minik8s.kit.rootless.run_as_namespace_root as n; n.run(sys.argv[1:])"),
    *("sh", "-c", 'echo 0 >/proc/sys/user/max_user_namespaces && exec "$@"', "sh"),
]
STARTS = {  # what starts the user's shell, their command, and the engine that they get
    "oci as root": ([], "minik8s up --engine auto", "oci"),
    "oci without root": (AS_NOBODY, "MINIK8S_ENGINE=auto minik8s up", "oci"),
    "no user namespaces": ([*_WITHOUT_USER_NAMESPACES, *AS_NOBODY], "minik8s up --engine auto", "process"),
}
with_oci = pytest.mark.parametrize("user", list(STARTS)[:2], indirect=True)
_EMPTIES_ITS_VOLUME = """
import json, os

def test_pod(minik8s):
    mount = {"name": "v", "mountPath": os.path.abspath("cache")}
    container = {"name": "c", "image": "any", "command": ["rm", "-r", mount["mountPath"]], "volumeMounts": [mount]}
    spec = {"containers": [container], "volumes": [{"name": "v", "emptyDir": {}}]}
    minik8s.kubectl("run", "a", "--image=any", "--overrides", json.dumps({"spec": spec}))
    minik8s.wait("pod/a", "jsonpath={.status.containerStatuses[0].state.waiting.reason}=CreateContainerError")
    assert "user namespaces" in minik8s.kubectl("describe", "pod/a")
"""


class Newcomer:
    """A user with an empty home and no subordinate IDs."""

    def __init__(self, start: str, home: Path, thread: ThreadPoolExecutor) -> None:
        self.prefix, self.up, self.engine = STARTS[start]
        self.start = start
        self.home = home
        self.thread = thread
        self.output_of_up = ""

    def run(self, commands: str) -> str:
        return self.thread.submit(tutorials.run, commands, self.home, self.home, self.prefix).result()[0]

    def run_pod(
        self, name: str, script: str, image: str = "any", volume_paths: tuple[str, ...] = (), **fields: object
    ) -> list[str]:
        """Returns the lines that a script prints in a pod."""
        mounts = [{"name": "scratch", "mountPath": path} for path in volume_paths]
        container = {"name": "c", "image": image, "command": ["sh", "-c", script], "volumeMounts": mounts}
        container["imagePullPolicy"] = "Always"
        spec = {"restartPolicy": "Never", "containers": [container], "volumes": [{"name": "scratch", "emptyDir": {}}]}
        spec |= fields
        self.run(f"minik8s kubectl run {name} --image={image} --overrides={shlex.quote(json.dumps({'spec': spec}))}")
        wait_until(
            lambda: "Completed" in self.run(f"minik8s kubectl get pod {name}"),
            lambda: self.run(f"minik8s why pod/{name}"),
        )
        return self.run(f"minik8s kubectl logs {name}").splitlines()


@pytest.fixture(scope="module")
def user(request: pytest.FixtureRequest) -> Iterator[Newcomer]:
    if not interpreter_of_anyone():
        pytest.skip("needs packages that another user can read")
    with tempfile.TemporaryDirectory(prefix="m8s-") as name, threads_in_own_network(1, Path(name)) as thread:
        user = Newcomer(request.param, Path(name), thread)
        if user.prefix:
            os.chown(user.home, NOBODY, NOBODY)
        try:
            user.output_of_up = user.run(f"{user.up} --stores 1 --apiservers 1 --nodes 1 --wait 240")
            print(user.output_of_up)
            assert "ready in" in user.output_of_up
            yield user
        finally:
            user.run("minik8s down --delete")
        assert not strays(user.home)


@pytest.mark.parametrize("user", STARTS, indirect=True)
def test_pods_of_the_readme_answer_behind_their_service(user: Newcomer) -> None:
    assert json.loads((user.home / ".local/share/minik8s/default/cluster.json").read_text())["engine"] == user.engine
    assert tutorials.steps_of(ROOT / "README.md")
    user.thread.submit(tutorials.follow, str(ROOT / "README"), user.home, prefix=user.prefix).result()


@pytest.mark.parametrize("user", STARTS, indirect=True)
def test_up_names_what_the_user_lacks(user: Newcomer) -> None:
    assert ("apt-get install uidmap" in user.output_of_up) == bool(user.prefix)
    assert ("sysctl -w user.max_user_namespaces" in user.output_of_up) == (user.start == "no user namespaces")
    assert ("without volumes" in user.output_of_up) == (user.start == "no user namespaces")


def test_pytest_names_what_the_user_lacks_and_their_files_survive() -> None:
    if not interpreter_of_anyone():
        pytest.skip("needs packages that another user can read")
    with tempfile.TemporaryDirectory(prefix="m8s-") as name, threads_in_own_network(1, Path(name)) as thread:
        user = Newcomer("no user namespaces", Path(name), thread)
        os.chown(user.home, NOBODY, NOBODY)
        (user.home / "test_user.py").write_text(_EMPTIES_ITS_VOLUME)
        options = f"--disable-plugin-autoload -p minik8s.testing.plugin {' '.join(SMALL)} -ominik8s_engine=auto -Werror"
        output = user.run(f"mkdir cache; touch cache/notes; TMPDIR=$PWD {sys.executable} -m pytest {options}")
        assert (user.home / "cache/notes").exists()
    assert "1 passed" in output
    for notice in ("auto chooses process", "To allow namespaces, do this, and restart", "without volumes"):
        assert output.count(notice) == 1
    assert "sysctl -w user.max_user_namespaces" in output.partition("To allow namespaces")[2]


def test_advised_subordinate_ids_are_not_those_of_another_user(directory: Path) -> None:
    neighbour = [*granting_ids(directory), "setpriv", "--reuid=4321", "--regid=4321", "--clear-groups"]
    program = "from minik8s.cluster.doctor import single_user_warning; print(single_user_warning())"
    assert "--add-subuids 365536-431071 " in run([*neighbour, sys.executable, "-c", program]).stdout


@with_oci
def test_image_any_has_read_only_programs_and_no_homes_or_secrets(user: Newcomer) -> None:
    absent = (
        f"{user.home} {ROOT}/README.md /home /root/.??* /etc/shadow /etc/ssh /etc/ssl/private /usr/local/etc /var/lib"
    )
    script = f"""
        ls -d {absent} 2>/dev/null
        python3 -c 'import os; print(all(os.statvfs(path).f_flag & os.ST_RDONLY for path in ("/bin", "/usr/lib")))'
        awk -F: '{{print $1}}' /etc/passwd
        cat /var/run/secrets/kubernetes.io/serviceaccount/namespace
    """
    assert user.run_pod("look", script) == ["True", "root", "nobody", "default"]


@with_oci
def test_image_any_takes_volumes_at_missing_paths_among_the_systems_files(user: Newcomer) -> None:
    paths = ("/usr/share/minik8s-test/html", "/lib/minik8s-test")
    assert user.run_pod("mount", f"echo shared >{paths[0]}/a; cat {paths[1]}/a", volume_paths=paths) == ["shared"]
    assert not any(map(os.path.exists, paths))


@with_oci
def test_pod_that_cleans_the_temporary_files_of_its_node_leaves_those_of_the_user(user: Newcomer) -> None:
    with tempfile.TemporaryDirectory(prefix="m8s-", dir="/tmp") as name:
        draft = Path(name, "draft")
        draft.touch()
        os.chown(name, user.home.stat().st_uid, -1)
        volumes = [{"name": "scratch", "hostPath": {"path": "/tmp"}}]
        script = f"rm -f /node/{draft.relative_to('/tmp')}"
        user.run_pod("cleaner", script, volume_paths=("/node",), volumes=volumes)
        assert draft.exists()


@with_oci
def test_pause_process_runs_without_capabilities_also_if_the_user_has_one_id(user: Newcomer) -> None:
    lines = user.run_pod("shared", "grep -E '^(Name|CapPrm)' /proc/1/status", shareProcessNamespace=True)
    assert lines == ["Name:\tpause", f"CapPrm:\t{0:016}"]


@with_oci
def test_loaded_image_named_any_comes_first(user: Newcomer) -> None:
    user.run("minik8s image build any:own busybox --output any.tar; minik8s image load any.tar")
    assert user.run_pod("own", "command -v python3 || echo only busybox", image="any:own") == ["only busybox"]
