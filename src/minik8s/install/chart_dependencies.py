"""Copies a chart whose dependencies are not in its repository, so that Helm renders it without a download.

The chart of an operator usually depends on charts that the operator can start without, such as one for monitoring.
"""

import hashlib
import shutil
import tempfile
from contextlib import suppress
from pathlib import Path

from minik8s.install.errors import InstallError
from minik8s.install.manifest_lookup import Document
from minik8s.kubectl.connection.yaml_text import dump_yaml, load_yaml

_LEFT_OUT = "minik8s.io/left-out-dependencies"
_LOCAL = "file://"


def missing_dependencies(chart: Path) -> list[Document]:
    """Return the dependencies that `helm dependency build` has not put into a chart; none if a path is no chart."""
    with suppress(OSError, ValueError, AttributeError, KeyError, TypeError):
        return [each for each in _definition(chart)["dependencies"] if not _is_in_chart(chart, each["name"])]
    return []


def left_out_dependencies(chart: Path) -> str:
    """Return the names of the dependencies that the copy of a chart lacks; "" for any other path."""
    with suppress(OSError, ValueError, KeyError, TypeError):
        return str(_definition(chart)["annotations"][_LEFT_OUT])
    return ""


def copy_without_downloads(chart: Path, directory: Path) -> Path:
    """Copy a chart into a directory, with its local dependencies and without the missing others. Raises InstallError.

    The name of the copy follows from its content, so that several sweeps can share it.
    """
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=directory) as temporary:
            _copy(chart, copy := Path(temporary, "chart"))
            _settle_dependencies(chart, copy)
            if not (target := directory / f"{chart.resolve().name}-{_digest(copy)}").exists():
                copy.rename(target)
    except OSError as error:
        raise InstallError(f"cannot copy {chart}, to leave out its missing dependencies: {error}") from error
    return target


def _settle_dependencies(chart: Path, copy: Path) -> None:
    definition, left_out = _definition(chart), []
    for each in missing_dependencies(chart):
        repository = str(each.get("repository"))
        if (
            repository.startswith(_LOCAL)
            and ((local := chart / repository.removeprefix(_LOCAL)) / "Chart.yaml").is_file()
        ):
            _copy(local, copy / "charts" / local.resolve().name)
        else:
            definition["dependencies"].remove(each)
            left_out.append(str(each["name"]))
    definition["annotations"] = (definition.get("annotations") or {}) | {_LEFT_OUT: ", ".join(left_out)}
    (copy / "Chart.yaml").write_text(dump_yaml(definition))


def _definition(chart: Path) -> Document:
    definition: Document = load_yaml((chart / "Chart.yaml").read_bytes())
    return definition


def _is_in_chart(chart: Path, name: str) -> bool:
    """A dependency is an archive, or a folder whose name may differ from that of its chart."""
    folders = (file.parent for file in chart.glob("charts/*/Chart.yaml"))
    return any(chart.glob(f"charts/{name}-*.tgz")) or any(_definition(each)["name"] == name for each in folders)


def _copy(source: Path, target: Path) -> None:
    ignored = shutil.ignore_patterns(".git", ".venv")
    shutil.copytree(source, target, ignore=ignored, copy_function=shutil.copyfile, ignore_dangling_symlinks=True)


def _digest(directory: Path) -> str:
    digest = hashlib.sha256()
    for file in sorted(each for each in directory.rglob("*") if each.is_file()):
        digest.update(bytes(file.relative_to(directory)) + b"\0" + file.read_bytes())
    return digest.hexdigest()[:8]
