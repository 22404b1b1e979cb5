"""Finds an operator's built program in its repository."""

import os
import re
import shlex
import shutil
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from minik8s.api.documents import Document
from minik8s.install.container_replacement import WorkloadContainer, all_containers, operator_containers
from minik8s.install.dockerfile import project_images
from minik8s.install.errors import InstallError
from minik8s.install.image_command import interpreted_command
from minik8s.install.stand_ins import operator_deployment
from minik8s.install.usual_places import is_for_installation, matching_paths

_PROGRAMS = (
    "bin/*",
    "*",
    "build/_output/bin/*",
    "build/*",
    "target/release/*",
    "target/debug/*",
    "*/bin/*",
    "bin/*/*",
    "_output/*",
    "_output/bin/*",
    "_out/*",
    "build/bin/*",
    "out/*",
    "*/build/_output/bin/*",
    "*/*/bin/*",
    "*/manager",
    "*/*operator",
)
_MAINS = (
    "cmd/main.go",
    "main.go",
    "cmd/manager",
    "cmd/operator",
    "cmd/controller",
    "cmd/*operator",
    "controller/main.go",
)
_GO_FILES = ("go.mod", "Gopkg.toml")
_WRAPPERS = re.compile(r"(ba|da|a)?sh|tini|dumb-init|env|java")
_TOOLS = re.compile(r"kustomize|controller-gen|envtest|lint|kubectl|helm|kind|ginkgo|operator-sdk|opm|-gen\b|^yq")


def find_program(root: Path, documents: Sequence[Document], container: WorkloadContainer | None = None) -> list[str]:
    """Return the command of a container, by default the operator's. Raises InstallError, which says how to build it."""
    main = container or (operator_containers(documents) or all_containers(operator_deployment("default")))[0]
    executable = main.program[1]
    image = main.program[0].rpartition("/")[2].partition(":")[0]
    commands = [
        [*each.entry_point, *(() if main.container.get("args") else each.arguments)] for each in project_images(root)
    ]
    of_image = {Path(words[0]).name: words[1:] for words in reversed(commands) if words and not executable}
    built = [
        path
        for path in matching_paths(root, _PROGRAMS)
        if path.is_file() and os.access(path, os.X_OK) and not path.suffix
    ]
    compiled = [path for path in built if not _TOOLS.search(path.name) and _is_compiled(path)]
    names = [executable, *reversed(of_image), image, "manager", "operator", "controller", root.resolve().name]
    # A script of this name is only the operator where a build puts it. The Operator SDK's `entrypoint` never is.
    scripts = [path for path in built if len(path.parts) > 1 and path.name != "entrypoint"]
    named = (path for name in names for path in built if path.name == name and (path in compiled or path in scripts))
    go_project = _go_project(root)
    is_only = len({path.name for path in compiled}) == 1 and bool(go_project or _has_go_files(root))
    if found := next(named, compiled[0] if is_only else None):
        return [str(found) if len(found.parts) > 1 else f"./{found}", *of_image.get(found.name, ())]
    command = [] if go_project == root else interpreted_command(root, main.container)
    if not command and executable and not _WRAPPERS.fullmatch(executable) and shutil.which(executable):
        command = [executable]
    if command and shutil.which(command[0]):
        return command
    hint = (
        f"install the project, so that `{shlex.join(command)}` runs"
        if command
        else _build_instructions_hint(root, executable)
    )
    raise InstallError(f"found no built program for the container {main}: {hint}")


def is_operator_program(root: Path, documents: Sequence[Document], program: Sequence[str]) -> bool:
    """Whether a command starts the same executable, script or module as that of one of the repository's containers."""
    for container in all_containers(documents) or all_containers(operator_deployment("default")):
        with suppress(InstallError):
            if _started_code(find_program(root, documents, container)) == _started_code(program):
                return True
    return False


def _started_code(command: Sequence[str]) -> str:
    """Return the name of the script or module that a command gives to Python or kopf, or else that of its program."""
    is_interpreter = re.fullmatch(r"kopf|python[\d.]*", Path(command[0]).name)
    arguments = [word for word in command[1:] if is_interpreter and word != "run" and not word.startswith("-")]
    return Path((arguments or command)[0]).name


def _is_compiled(file: Path) -> bool:
    with suppress(OSError), file.open("rb") as program:
        return program.read(4) == b"\x7fELF"
    return False


def _go_project(root: Path) -> Path | None:
    """Return the repository, or else the folder in it, that has the source of an operator in Go."""
    folders = (root, *(path for path in matching_paths(root, ("*",)) if is_for_installation(root, path / "go.mod")))
    return next((each for each in folders if _has_go_files(each) and any(matching_paths(each, _MAINS))), None)


def _has_go_files(folder: Path) -> bool:
    return any(os.path.isfile(folder / name) for name in _GO_FILES)  # noqa: PTH113 - the folder may be unreadable


def _build_instructions_hint(root: Path, executable: str) -> str:
    if project := _go_project(root):
        main = next(matching_paths(project, _MAINS))
        package = (main.parent if main.is_file() else main).relative_to(project)
        place, folder = "." if package == Path() else f"./{package}", "" if project == root else f"-C {project} "
        return f"build it with `go build {folder}-o bin/{executable or 'manager'} {place}`, or name it after `--`"
    if (root / "Cargo.toml").is_file():
        return "build it with `cargo build`, or name it after `--`"
    return "name its command after `--`, such as `-- kopf run handlers`"
