"""Generates valid but extreme pods from a seed.

A trait makes one part of a pod extreme. Each pod has one main trait, and up to two others that let it run, so every
seed tries every trait. A pod's program does what its traits say, writes the file that makes it ready, and stays.
"""

import base64
import random
import string
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

DATA = "/data"
_LETTERS = string.ascii_lowercase + string.digits


@dataclass
class ExtremePod:
    """A pod with the Secret and the ConfigMap of the same name."""

    name: str
    outside: Path  # a directory of the user, which must stay as it is
    traits: list[str] = field(default_factory=list)
    must_run: bool = True  # Otherwise it may fail instead, if its status says why.
    steps: list[str] = field(default_factory=list)
    metadata: dict[str, Any] = field(default_factory=dict)
    spec: dict[str, Any] = field(default_factory=dict)
    container: dict[str, Any] = field(default_factory=dict)
    env: list[dict[str, Any]] = field(default_factory=list)
    volumes: list[tuple[dict[str, Any], dict[str, Any]]] = field(default_factory=list)  # each with its mount
    secret: dict[str, bytes] = field(default_factory=dict)
    configmap: dict[str, str] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.object_name = self.name

    def add_volume(self, source: dict[str, Any], **mount: Any) -> None:
        name = f"v{len(self.volumes)}-".ljust(63, "v")
        self.volumes.append(({"name": name, **source}, {"name": name, "mountPath": f"/{name}", **mount}))

    def add_secret_variable(self, name: str, value: bytes) -> None:
        self.secret[name] = value
        self.env.append({"name": name, "valueFrom": {"secretKeyRef": {"name": self.object_name, "key": name}}})

    def secret_document(self) -> dict[str, Any]:
        data = {key: base64.b64encode(value).decode() for key, value in self.secret.items()}
        return {"metadata": {"name": self.object_name}, "data": data}

    def configmap_document(self) -> dict[str, Any]:
        return {"metadata": {"name": self.object_name}, "data": self.configmap}

    def document(self) -> dict[str, Any]:
        script = "\n".join(["set -e", *self.steps, f"touch {DATA}/ready", "sleep 10000 & wait"])
        container = {
            "name": "c",
            "image": "any",
            "command": ["sh", "-c", script],
            "env": self.env,
            "volumeMounts": [{"name": "data", "mountPath": "/data"}, *(mount for _, mount in self.volumes)],
            "readinessProbe": {
                "exec": {"command": ["sh", "-c", f"test -e {DATA}/ready"]},
                "periodSeconds": 1,
                "timeoutSeconds": 60,
            },
        }
        # With a limit, the kubelet measures the volume.
        volumes = [{"name": "data", "emptyDir": {"sizeLimit": "1Gi"}}, *(volume for volume, _ in self.volumes)]
        spec = {"restartPolicy": "Never", "terminationGracePeriodSeconds": 1, "volumes": volumes}
        spec["containers"] = [container | self.container]
        return {"metadata": {"name": self.name, **self.metadata}, "spec": spec | self.spec}


Trait = Callable[[ExtremePod, random.Random], None]


def generate(seed: int, outside: Path) -> list[ExtremePod]:
    """Returns one pod for each trait."""
    rng = random.Random(seed)
    pods = []
    for number, main in enumerate(rng.sample([*RUNNING, *FAILING], len(RUNNING) + len(FAILING))):
        pod = ExtremePod(f"s{seed}-{number}", outside, must_run=main in RUNNING)
        others = [trait for trait in rng.sample(RUNNING, rng.randrange(3)) if trait is not main]
        for trait in (*others, main):
            trait(pod, rng)
            pod.traits.append(trait.__name__)
        pods.append(pod)
    return pods


def _word(rng: random.Random, length: int, letters: str = _LETTERS) -> str:
    return "".join(rng.choices(letters, k=length))


def _not_utf8(rng: random.Random) -> bytes:
    return b"\xff" + rng.randbytes(rng.randrange(2000)).replace(b"\0", b"")


def _place(rng: random.Random) -> str:
    """A directory of the pod: in a volume, or among the container's own files."""
    return f"{rng.choice((DATA, '.'))}/{_word(rng, 8)}"


def longest_names(pod: ExtremePod, rng: random.Random) -> None:
    pod.name = f"{pod.name}.{_word(rng, 253)}"[: rng.choice((230, 252, 253))]
    pod.container["name"] = _word(rng, 63)


def largest_metadata(pod: ExtremePod, rng: random.Random) -> None:
    pod.metadata["labels"] = {f"{_word(rng, 253)}/{_word(rng, 63)}": _word(rng, 63) for _ in range(50)}
    pod.metadata["annotations"] = {"a": _word(rng, 60_000, '\0\n"\\$é\U0001f600')}
    fields = [{"path": name, "fieldRef": {"fieldPath": f"metadata.{name}"}} for name in ("labels", "annotations")]
    pod.add_volume({"downwardAPI": {"items": fields}})


def odd_variables(pod: ExtremePod, rng: random.Random) -> None:
    printable = "".join(map(chr, range(32, 127))).replace("=", "")
    pod.env += [{"name": f"_{_word(rng, 20, printable)}", "value": _word(rng, 40, "$()'\n\\é")} for _ in range(300)]
    pod.env.append({"name": "LARGE", "value": "$(" * 60_000})
    pod.add_secret_variable("BINARY", _not_utf8(rng))


def odd_files_of_a_configmap(pod: ExtremePod, rng: random.Random) -> None:
    pod.configmap = {_word(rng, 253): "" for _ in range(200)} | {"key": "\0"}
    pod.add_volume({"configMap": {"name": pod.object_name, "defaultMode": 0}})
    path = "d/" * rng.randrange(1100, 1500) + "é \n"
    pod.add_volume({"configMap": {"name": pod.object_name, "items": [{"key": "key", "path": path}]}})


def many_mounts(pod: ExtremePod, rng: random.Random) -> None:
    for _ in range(rng.choice((100, 400))):
        pod.add_volume({"emptyDir": {}})


def largest_periods(pod: ExtremePod, rng: random.Random) -> None:
    pod.spec |= {"activeDeadlineSeconds": 2**31 - 1, "terminationGracePeriodSeconds": 2**63 - 1}
    pod.container["lifecycle"] = {"preStop": {"sleep": {"seconds": 2**63 - 1}}}
    pod.container["livenessProbe"] = {"exec": {"command": ["true"]}, "timeoutSeconds": 2**31 - 1}


def deep_trees(pod: ExtremePod, rng: random.Random) -> None:
    """Deeper than Python's stack, and than the longest path."""
    path = "d/" * rng.randrange(1100, 1500)
    for place in (f"{DATA}/deep", "./deep"):
        pod.steps.append(f"mkdir -p {place}/a/{path} {place}/b/{path}; mv {place}/a {place}/b/{path}")


def directories_without_permissions(pod: ExtremePod, rng: random.Random) -> None:
    for mode in ("555", "000", "111", "444"):
        for place in (f"{DATA}/closed{mode}", _place(rng)):
            pod.steps.append(f"mkdir -p {place}/a/b; touch {place}/a/b/f; chmod {mode} {place}/a/b {place}/a {place}")


def odd_files(pod: ExtremePod, rng: random.Random) -> None:
    place = _place(rng)
    name = "".join(f"\\{rng.choice((1, 10, 32, 42, 128, 255)):03o}" for _ in range(254))
    pod.steps.append(f"mkdir {place}; mkfifo {place}/pipe; touch {place}/\"$(printf '{name}x')\"")
    pod.steps.append(f"ln -s {pod.outside} {place}/out; ln -s loop {place}/loop; truncate -s 1T {place}/sparse")


def flood_of_lines(pod: ExtremePod, rng: random.Random) -> None:
    pod.steps.append(rng.choice(("yes &", "yes '' &", "yes >&2 &")))


def flood_of_bytes(pod: ExtremePod, rng: random.Random) -> None:
    pod.steps.append(f"cat /dev/{rng.choice(('zero', 'urandom'))} &")


def flood_of_a_probe(pod: ExtremePod, rng: random.Random) -> None:
    command = rng.choice((["yes"], ["cat", "/dev/urandom"]))
    pod.container["livenessProbe"] = {"exec": {"command": command}, "periodSeconds": 3, "failureThreshold": 2**31 - 1}


def forking_processes(pod: ExtremePod, rng: random.Random) -> None:
    pod.steps.append(f"for _ in $(seq {rng.randrange(20, 60)}); do setsid sleep 10000 & done")
    pod.steps.append("while :; do (setsid sleep 1 &); sleep 0.1; done &")


def ignored_signals(pod: ExtremePod, rng: random.Random) -> None:
    pod.steps.append("trap '' HUP INT QUIT TERM USR1")
    # Only text: tests that run beside this one use older releases, which fail on any other name of a process.
    pod.steps.append("printf 'é) Z (\\n' >/proc/self/comm")


def zero_byte_in_a_variable(pod: ExtremePod, rng: random.Random) -> None:
    pod.add_secret_variable("ZERO", _word(rng, 5).encode() + b"\0" + _word(rng, 5).encode())


def binary_argument(pod: ExtremePod, rng: random.Random) -> None:
    pod.add_secret_variable("ARGUMENT", _not_utf8(rng))
    pod.container["args"] = ["$(ARGUMENT)"]


def variable_that_no_program_can_get(pod: ExtremePod, rng: random.Random) -> None:
    pod.env.append({"name": "HUGE", "value": "x" * rng.randrange(140_000, 900_000)})


def variables_that_double_each_other(pod: ExtremePod, rng: random.Random) -> None:
    count = rng.randrange(24, 27)
    pod.env += [{"name": f"D{number + 1}", "value": f"$(D{number})$(D{number})"} for number in range(count)]


def _odd_path(rng: random.Random) -> str:
    deep = "d/" * rng.choice((100, 1200, 2100)) + "d"
    return rng.choice(("a\0b", "x" * 256, deep, "a b\n'\"\\$(id)é", "-x"))


def odd_working_directory(pod: ExtremePod, rng: random.Random) -> None:
    pod.container["workingDir"] = f"/data/{_odd_path(rng)}"


def odd_mount_path(pod: ExtremePod, rng: random.Random) -> None:
    pod.add_volume({"emptyDir": {}}, mountPath=f"/odd/{_odd_path(rng)}")


def odd_sub_path(pod: ExtremePod, rng: random.Random) -> None:
    pod.add_volume({"emptyDir": {}}, subPath=_odd_path(rng))


def odd_command(pod: ExtremePod, rng: random.Random) -> None:
    pod.container["command"] = [f"/data/{_odd_path(rng)}"]


def odd_termination_message(pod: ExtremePod, rng: random.Random) -> None:
    pod.container["terminationMessagePolicy"] = "FallbackToLogsOnError"
    target = rng.choice(("/dev/stdout", "/dev/termination-log"))
    pod.steps.append(f"head -c 1000000 /dev/urandom >>{target}; exit 1")


def odd_hook(pod: ExtremePod, rng: random.Random) -> None:
    command = rng.choice((["a\0b"], ["echo", "a\0b"], ["x" * 300], ["sh", "-c", "head -c 99999 /dev/urandom; exit 1"]))
    pod.container["lifecycle"] = {
        "postStart": {"exec": {"command": command}},
        "preStop": {"exec": {"command": command}},
    }


def largest_limits(pod: ExtremePod, rng: random.Random) -> None:
    resource = rng.choice(("cpu", "memory", "ephemeral-storage"))
    pod.container["resources"] = {"requests": {resource: "0"}, "limits": {resource: rng.choice(("8Ei", "1e30"))}}


RUNNING: tuple[Trait, ...] = (
    longest_names,
    largest_metadata,
    odd_variables,
    odd_files_of_a_configmap,
    largest_periods,
    largest_limits,
    deep_trees,
    directories_without_permissions,
    odd_files,
    flood_of_lines,
    flood_of_bytes,
    flood_of_a_probe,
    forking_processes,
    ignored_signals,
)
FAILING: tuple[Trait, ...] = (
    zero_byte_in_a_variable,
    binary_argument,
    variable_that_no_program_can_get,
    variables_that_double_each_other,
    odd_working_directory,
    odd_mount_path,
    odd_sub_path,
    many_mounts,
    odd_command,
    odd_termination_message,
    odd_hook,
)
"""A pod with one of these traits need not run."""
