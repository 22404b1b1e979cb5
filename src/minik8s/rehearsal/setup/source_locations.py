"""Brings a source into a local file: from the standard input, from a repository of charts, or from a git revision."""

import re
import sys
import tempfile
from pathlib import Path

from minik8s.install.errors import InstallError
from minik8s.install.helm_charts import copy_chart, find_helm
from minik8s.install.render_programs import run_renderer
from minik8s.rehearsal.errors import RehearsalError

_CHART_REFERENCE = re.compile(r"(oci|https?)://.+|\w[\w.-]*/(?!.*\.(ya?ml|json|tgz|gz|zip)$)\w[\w.-]*")
_VERSION = re.compile(r"v?\d+\.\d+[\w.+-]*")


def is_remote_chart(name: str) -> bool:
    """Whether a name is no local path, and has the form `repo/chart` or that of a URL."""
    return bool(_CHART_REFERENCE.fullmatch(name)) and not Path(name).exists()


def locate_source(name: str, version: str, scratch: Path) -> Path:
    """Return the path of a source. What has none is written below `scratch`. Raises RehearsalError, InstallError."""
    if is_remote_chart(name):
        return _pull(name, version, Path(tempfile.mkdtemp(dir=scratch)))
    if version:
        raise RehearsalError(f"--version is for a chart of a repository, such as repo/chart, and {name} is none")
    if name == "-":
        (scratch / "stdin").write_bytes(sys.stdin.buffer.read())
        return scratch / "stdin"
    if not Path(name).exists():
        raise RehearsalError(f"there is no file or directory {name}")
    return Path(name)


def locate_previous(name: str, source: str, scratch: Path) -> Path:
    """Like `locate_source` for `--from`, which can also be a git revision of the source, or a version of it."""
    if is_remote_chart(source) and _VERSION.fullmatch(name) and not Path(name).exists():
        return locate_source(source, name, scratch)
    if not Path(name).exists() and (checked_out := _check_out(name, Path(source).resolve(), scratch)):
        return checked_out
    if not (Path(name).exists() or is_remote_chart(name)):
        raise RehearsalError(f"--from: {name} is no file, no directory, and no git revision of {source}")
    return locate_source(name, "", scratch)


def _pull(name: str, version: str, directory: Path) -> Path:
    try:
        flags = [f"--version={version}", "--untar", f"--untardir={directory}"]
        run_renderer(Path(name), [find_helm(Path(name)), "pull", name, *flags])
    except InstallError as error:
        reason = str(error).split("Error: ", 1)[-1]
        raise RehearsalError(f"there is no file or directory {name}, and helm cannot pull it: {reason}") from error
    return next(directory.glob("*/Chart.yaml")).parent


def _check_out(revision: str, source: Path, scratch: Path) -> Path | None:
    """Write the files of a revision without touching the repository. Returns None if there is no such revision."""

    def git(place: Path, *arguments: str) -> str:
        line = ["/usr/bin/env", f"GIT_INDEX_FILE={scratch / 'index'}", "git", "-C", str(place), *arguments]
        return run_renderer(source, line).decode().strip()

    try:
        root = Path(git(source if source.is_dir() else source.parent, "rev-parse", "--show-toplevel"))
        tree = git(root, "rev-parse", "--verify", "--end-of-options", f"{revision}^{{tree}}")
    except InstallError:
        return None
    git(root, "read-tree", tree)
    git(root, "checkout-index", "--all", f"--prefix={scratch}/revision/")  # A kustomization has bases outside.
    previous = scratch / "revision" / source.relative_to(root)
    if not previous.exists():
        raise RehearsalError(f"--from: the revision {revision} does not have {source.relative_to(root)}")
    locks = [path / "Chart.lock" for path in (source, previous)]
    has_same_dependencies = all(map(Path.is_file, locks)) and locks[0].read_bytes() == locks[1].read_bytes()
    if has_same_dependencies and (source / "charts").is_dir() and not (previous / "charts").exists():
        copy_chart(source / "charts", previous / "charts")  # Downloads are rarely committed.
    return previous
