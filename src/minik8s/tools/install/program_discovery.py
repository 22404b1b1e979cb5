"""Finds an operator's built program in its repository."""

import os
import re
import shlex
import shutil
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from minik8s.api.documents import Document
from minik8s.api.syntax import image_names
from minik8s.tools.install.container_replacement import WorkloadContainer, all_containers, operator_containers
from minik8s.tools.install.dockerfile import project_images
from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.image_command import interpreted_command
from minik8s.tools.install.stand_ins import operator_deployment
from minik8s.tools.install.usual_places import is_for_installation, matching_paths

_PROGRAM_PATTERNS = (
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
_GO_MAIN_PATTERNS = (
    "cmd/main.go",
    "main.go",
    "cmd/manager",
    "cmd/operator",
    "cmd/controller",
    "cmd/*operator",
    "controller/main.go",
)
_USUAL_NAMES = ("manager", "operator", "controller")
_INTERPRETERS = re.compile(r"kopf|python[\d.]*")
_GO_FILES = ("go.mod", "Gopkg.toml")
_WRAPPERS = re.compile(r"(ba|da|a)?sh|tini|dumb-init|env|java")  # They only start the operator's own code.
# The tools that a project downloads into the same folders as its own program.
_TOOLS = re.compile(r"kustomize|controller-gen|envtest|lint|kubectl|helm|kind|ginkgo|operator-sdk|opm|-gen\b|^yq")


def find_program(root: Path, documents: Sequence[Document], container: WorkloadContainer | None = None) -> list[str]:
    """Return the command of a container, by default the operator's. Raises InstallError, which says how to build it.

    A built program is preferred to a script with its interpreter, and that to a program in $PATH.
    """
    if container is None:
        candidates = operator_containers(documents) or all_containers(operator_deployment("default"))
        container = candidates[0]
    if command := _built_command(root, container):
        return command
    command = _installed_command(root, container)
    if command and shutil.which(command[0]):
        return command
    if command:
        hint = f"install the project, so that `{shlex.join(command)}` runs"
    else:
        hint = _build_instructions_hint(root, _executable_name(container))
    raise InstallError(f"found no built program for the container {container}: {hint}")


def is_operator_program(root: Path, documents: Sequence[Document], program: Sequence[str]) -> bool:
    """Whether a command starts the same executable, script or module as that of one of the repository's containers."""
    for container in all_containers(documents) or all_containers(operator_deployment("default")):
        with suppress(InstallError):
            if _started_code(find_program(root, documents, container)) == _started_code(program):
                return True
    return False


def _executable_name(container: WorkloadContainer) -> str:
    """Return "" if the container leaves its command to the image."""
    _, executable = container.program
    return executable


def _built_command(root: Path, container: WorkloadContainer) -> list[str]:
    """Return the built program of a container with the arguments that its image gives it; nothing if there is none."""
    entry_points = _entry_points(root, container)
    image, executable = container.program
    preferred_names = [
        executable,
        *reversed(entry_points),
        image_names.base_name(image),
        *_USUAL_NAMES,
        root.resolve().name,
    ]
    executables = [path for path in matching_paths(root, _PROGRAM_PATTERNS) if _is_executable(path)]
    compiled = [path for path in executables if not _TOOLS.search(path.name) and _is_compiled(path)]
    candidates = [path for path in executables if path in compiled or _may_be_built_script(path)]
    program = _first_with_name(candidates, preferred_names) or _only_go_program(compiled, root)
    if not program:
        return []
    program_path = str(program) if len(program.parts) > 1 else f"./{program}"
    return [program_path, *entry_points.get(program.name, ())]


def _entry_points(root: Path, container: WorkloadContainer) -> dict[str, list[str]]:
    """Return the arguments of the programs that the repository's images start, by the names of these programs.

    The likeliest image comes last, so that it prevails. A container with a command of its own uses none of them.
    """
    if _executable_name(container):
        return {}
    entry_points = {}
    for image in reversed(list(project_images(root))):
        command = list(image.entry_point)
        if not container.container.get("args"):
            command += image.arguments
        if command:
            entry_points[Path(command[0]).name] = command[1:]
    return entry_points


def _is_executable(path: Path) -> bool:
    return path.is_file() and os.access(path, os.X_OK) and not path.suffix


def _may_be_built_script(path: Path) -> bool:
    """A script is only the operator in a folder where a build puts it. The Operator SDK's `entrypoint` never is."""
    return len(path.parts) > 1 and path.name != "entrypoint"


def _first_with_name(programs: Sequence[Path], preferred_names: Sequence[str]) -> Path | None:
    for name in preferred_names:
        for program in programs:
            if program.name == name:
                return program
    return None


def _only_go_program(compiled: Sequence[Path], root: Path) -> Path | None:
    """Return the program of a project in Go, whatever its name is, if all compiled ones have the same name."""
    names = {program.name for program in compiled}
    if len(names) == 1 and (_go_project(root) or _has_go_files(root)):
        return compiled[0]
    return None


def _installed_command(root: Path, container: WorkloadContainer) -> list[str]:
    """Return a command that needs no build: a script with its interpreter, or else the container's program in $PATH."""
    if _go_project(root) != root and (command := interpreted_command(root, container.container)):
        return command
    executable = _executable_name(container)
    if executable and not _WRAPPERS.fullmatch(executable) and shutil.which(executable):
        return [executable]
    return []


def _started_code(command: Sequence[str]) -> str:
    """Return the name of the script or module that a command gives to Python or kopf, or else that of its program."""
    program = Path(command[0]).name
    if _INTERPRETERS.fullmatch(program):
        for word in command[1:]:
            if word != "run" and not word.startswith("-"):
                return Path(word).name
    return program


def _is_compiled(file: Path) -> bool:
    with suppress(OSError), file.open("rb") as program:
        return program.read(4) == b"\x7fELF"
    return False


def _go_project(root: Path) -> Path | None:
    """Return the repository, or else the folder in it, that has the source of an operator in Go."""
    subfolders = [path for path in matching_paths(root, ("*",)) if is_for_installation(root, path / "go.mod")]
    for folder in (root, *subfolders):
        if _has_go_files(folder) and any(matching_paths(folder, _GO_MAIN_PATTERNS)):
            return folder
    return None


def _has_go_files(folder: Path) -> bool:
    return any(os.path.isfile(folder / name) for name in _GO_FILES)  # noqa: PTH113 - the folder may be unreadable


def _build_instructions_hint(root: Path, executable: str) -> str:
    if project := _go_project(root):
        return f"build it with `{_go_build_command(root, project, executable or 'manager')}`, or name it after `--`"
    if (root / "Cargo.toml").is_file():
        return "build it with `cargo build`, or name it after `--`"
    return "name its command after `--`, such as `-- kopf run handlers`"


def _go_build_command(root: Path, project: Path, executable: str) -> str:
    main = next(matching_paths(project, _GO_MAIN_PATTERNS))
    main_folder = main.parent if main.is_file() else main
    package = "." if main_folder == project else f"./{main_folder.relative_to(project)}"
    folder_flag = "" if project == root else f"-C {project} "
    return f"go build {folder_flag}-o bin/{executable} {package}"
