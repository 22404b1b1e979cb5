"""Decides which containers a program of this machine replaces, and with which command line. Pure."""

import re
from collections.abc import Iterable, Sequence
from itertools import takewhile
from pathlib import PurePosixPath
from typing import NamedTuple

from minik8s.api.documents import Document
from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.manifest_lookup import CRD, allows, granted_rules, of_kind, workloads

_SHELLS = ("sh", "bash", "ash", "dash")
_INITS = ("tini", "dumb-init")
_OPERATOR_WORDS = ("manager", "operator", "controller")


class WorkloadContainer(NamedTuple):
    """A container in the pod template of a Deployment or StatefulSet."""

    workload: Document
    container: Document

    def __str__(self) -> str:
        return f"{self.workload['metadata']['name']}/{self.container['name']}"

    @property
    def program(self) -> tuple[str, str]:
        """The image and the executable. Containers that have both in common run the same program."""
        command = self.container.get("command") or [""]
        return str(self.container.get("image") or ""), _base_name(str(command[0]))

    @property
    def service_account(self) -> str:
        """The name of the pod's ServiceAccount."""
        return named_service_account(self.workload) or "default"


def named_service_account(workload: Document) -> str:
    """Return the ServiceAccount of a workload's pods; "" if it names none."""
    pod = workload["spec"]["template"]["spec"]
    return str(pod.get("serviceAccountName") or pod.get("serviceAccount") or "")


def all_containers(documents: Iterable[Document]) -> list[WorkloadContainer]:
    """Return the containers that can run an operator."""
    return [
        WorkloadContainer(workload, container)
        for workload in workloads(documents)
        for container in workload["spec"]["template"]["spec"]["containers"]
    ]


def operator_containers(documents: Sequence[Document], program: Sequence[str] = ()) -> list[WorkloadContainer]:
    """Return a container for each program of some manifests, first the likeliest to run the operator, or `program`.

    If some may watch the custom resources of the manifests, the others are left out.
    """
    # The name of a definition is PLURAL.GROUP.
    custom_resources = [definition["metadata"]["name"].partition(".") for definition in of_kind(documents, CRD)]

    def may_watch(candidate: WorkloadContainer) -> bool:
        rules = granted_rules(documents, candidate.service_account)
        return any(allows(rules, "watch", group, plural) for plural, _, group in custom_resources)

    def rank(candidate: WorkloadContainer) -> tuple[object, ...]:
        shared_words = name_words(" ".join(program)) & container_words(candidate.container)
        is_auxiliary = re.search("webhook|proxy|cert", str(candidate)) is not None
        return (
            len(shared_words),
            _program_match_rank(["manager"], candidate),  # Kubebuilder's name for the program
            not is_auxiliary,
            "operator" in candidate.container["name"],
        )

    containers = all_containers(documents)
    watchers = [candidate for candidate in containers if may_watch(candidate)]
    by_program: dict[tuple[str, str], WorkloadContainer] = {}
    for candidate in sorted(watchers or containers, key=rank, reverse=True):
        by_program.setdefault(candidate.program, candidate)
    return list(by_program.values())


def container_words(container: Document) -> set[str]:
    """Return the words in the names of a container and of its image."""
    image_name = _base_name(str(container.get("image"))).partition(":")[0]
    return name_words(f"{container.get('name')} {image_name}")


def name_words(text: str) -> set[str]:
    """Return the words of names and paths, however they are joined."""
    return {*re.findall("[a-z]+", text.lower())}


def containers_replaced_by(
    program: Sequence[str], candidates: Sequence[WorkloadContainer], name: str = ""
) -> list[WorkloadContainer]:
    """Return the containers that a program replaces: the likeliest one, and all others with the same program.

    `name` selects a workload, or one container as `WORKLOAD/CONTAINER`. Raises InstallError.
    """
    listed = ", ".join(map(str, candidates))
    if name:
        candidates = [
            candidate for candidate in candidates if name in (str(candidate), candidate.workload["metadata"]["name"])
        ]
        if not candidates:
            raise InstallError(f"the manifests have no Deployment {name}; their containers are: {listed or 'none'}")
    if not candidates:
        raise InstallError(f"the manifests have no Deployment or StatefulSet whose image {program[0]} could replace")

    best = max(_program_match_rank(program, candidate) for candidate in candidates)
    programs = {candidate.program for candidate in candidates if _program_match_rank(program, candidate) == best}
    if len(programs) > 1:
        raise InstallError(f"which container does {program[0]} replace? Name it with --deployment: {listed}")
    return [candidate for candidate in candidates if candidate.program in programs]


def command_line(program: Sequence[str], container: Document) -> list[str]:
    """Return the command line of a program in place of a container's.

    The program replaces `command`, or only its first word if the program is one word. Then follow the container's
    `args`, and at last the program's own flags, from the first one with `--`, so that they prevail.
    """
    head = [program[0], *_before_flags(program[1:])]
    command, args = _command_and_args(container, program[0])
    if command and _base_name(command[0]) in _SHELLS:
        return list(program)  # The arguments are a script for the files of the image.
    container_arguments = [*command[1:], *args]
    if container_arguments and _ends_with_words(program[1:], container_arguments):
        return list(program)  # It has the container's words already, with the paths of this machine.

    if subcommand := head[1:]:
        # The program's subcommand replaces that of the container.
        is_repeated = container_arguments[: len(subcommand)] == subcommand
        replaced_count = len(subcommand) if is_repeated else len(_before_flags(command[1:]))
        container_arguments = container_arguments[replaced_count:]
    return [*head, *container_arguments, *program[len(head) :]]


def _command_and_args(container: Document, executable: str) -> tuple[list[str], list[str]]:
    """Return the command and the arguments of a container's program, without an init process before it."""
    command = [str(word) for word in container.get("command") or ()]
    args = [str(word) for word in container.get("args") or ()]
    if not command and args and (args[0].startswith("/") or _base_name(args[0]) == _base_name(executable)):
        command = [args.pop(0)]  # The image has no entry point.
    if command and _base_name(command[0]) in _INITS:
        return [word for word in [*command[1:], *args] if word != "--"], []
    return command, args


def _before_flags(words: Sequence[str]) -> list[str]:
    return list(takewhile(lambda word: not word.startswith("--"), words))


def _ends_with_words(words: Sequence[str], ending: Sequence[str]) -> bool:
    """Whether a command line has this ending, apart from the directories in paths."""
    return [_base_name(word) for word in words[-len(ending) :]] == [_base_name(word) for word in ending]


def _program_match_rank(program: Sequence[str], candidate: WorkloadContainer) -> tuple[bool, ...]:
    """Return the signs that a container runs a program, the strongest first. The highest tuple is the best match."""
    program_name = _base_name(program[0])
    image, executable = candidate.program
    name = candidate.container["name"]
    return (
        program_name in (executable, name),
        program_name in _base_name(image).partition(":")[0],
        any(word in name for word in _OPERATOR_WORDS),
        any(word in _base_name(image) for word in _OPERATOR_WORDS),
    )


def _base_name(path: str) -> str:
    return PurePosixPath(path).name
