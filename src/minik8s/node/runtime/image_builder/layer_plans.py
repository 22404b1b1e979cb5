"""Plans the layers of a new image: one for each path, and without a base image, one with the files of a system."""

import os
import tarfile
from collections.abc import Collection, Sequence
from contextlib import closing
from pathlib import Path
from posixpath import dirname, join

import msgspec

from minik8s.node.runtime.errors import invalid_argument, operation_failed
from minik8s.node.runtime.image_builder import host_files
from minik8s.node.runtime.image_builder.base_files import BaseFiles
from minik8s.node.runtime.image_builder.ignore_files import IgnoreFile, read_ignore_files
from minik8s.node.runtime.image_builder.image_tree import ImageTree, LayerEntry, LayerPlan
from minik8s.node.runtime.image_builder.program_needs import SharedLibraries, busybox_applets, shared_libraries
from minik8s.node.runtime.image_builder.recipe import HostPathInImage, ImageRecipe
from minik8s.node.runtime.images.image import ACCOUNTS

_MERGED = ("bin", "sbin", "lib", "lib64")  # symbolic links to the directories in /usr, as in Linux distributions


class ImagePlan(msgspec.Struct, frozen=True):
    """The new layers of an image, lowest first, and where its named files are."""

    layers: list[LayerPlan]
    files: list[HostPathInImage]  # the items that are files, with their complete targets


def plan_image(recipe: ImageRecipe, base_layers: Sequence[Path], left_out: Collection[Path] = ()) -> ImagePlan:
    """Lists the files of the recipe, but for those in `left_out`. Raises CriCallError and OSError."""
    with closing(BaseFiles(base_layers)) as base:
        return _plan_layers(ImageTree(base), recipe, left_out)


def _plan_layers(tree: ImageTree, recipe: ImageRecipe, left_out: Collection[Path]) -> ImagePlan:
    roots = [item.source for item in recipe.items if not item.target and item.source.is_dir()]
    if not recipe.base:
        tree.begin_layer()
        # A directory that becomes the root keeps its own layout: only what it lacks becomes a link.
        has_other_items = len(roots) < len(recipe.items)
        _add_system_files(tree, [name for name in _MERGED if has_other_items and not _is_in_roots(name, roots)])

    files = []
    needs = {}
    for item in recipe.items:
        tree.begin_layer()
        if item.source.is_dir():
            plugins = _add_directory(tree, item, recipe.project, left_out)
            if item.target and not recipe.base:  # A root directory or a base image brings the libraries for its files.
                _add_libraries(tree, shared_libraries(*plugins), keeps_existing=False)
            continue
        is_into_directory = item.target.endswith("/") or tree.is_directory(item.target)
        file = HostPathInImage(item.source, join(item.target, item.source.name) if is_into_directory else item.target)
        files.append(file)
        needs[item.source] = shared_libraries(item.source)
        _add_host_file(tree, file.target, file.source)
        _add_libraries(tree, needs[item.source], keeps_existing=bool(recipe.base))
        _add_program_links(tree, file, roots)

    for program, libraries in needs.items():
        _check_libraries(tree, program, libraries)
    return ImagePlan(tree.layers, files)


def _add_system_files(tree: ImageTree, links: Sequence[str]) -> None:
    """Adds the links into /usr, /tmp, and the accounts."""
    for name in links:
        tree.add(name, _link_to(f"usr/{name}"))
    tree.add("tmp", LayerEntry(kind=tarfile.DIRTYPE, mode=0o1777))
    for path, content in ACCOUNTS.items():
        tree.add(path, LayerEntry(content=content))


def _add_directory(
    tree: ImageTree, item: HostPathInImage, project: Path | None, left_out: Collection[Path]
) -> list[str]:
    """Adds a directory with its content. Returns the shared libraries in it."""
    ignore_files = [_for_named_directory(file, item.source) for file in read_ignore_files(item.source, project)]
    directories: dict[tuple[str, ...], str] = {(): _add_host_file(tree, item.target, item.source)}
    source = os.fspath(item.source.resolve())
    entries = list(host_files.walk(source, ignore_files, left_out))
    if not entries and any(host_files.walk(source, (), left_out)):
        raise invalid_argument(f".dockerignore or .containerignore leaves out everything in {item.source}")
    plugins = []
    for parts, entry in entries:
        path = join(directories[parts[:-1]], parts[-1])
        if entry.kind == tarfile.DIRTYPE:
            directories[parts] = tree.add(path, entry)
            continue
        tree.add_resolved(path, entry)
        if path.endswith(".so"):
            plugins.append(os.fspath(item.source.joinpath(*parts)))
    return plugins


def _for_named_directory(file: IgnoreFile, directory: Path) -> IgnoreFile:
    """Returns an ignore file as it is, unless it leaves out the directory and makes no exception for anything in it."""
    if not file.ignores(()) or any(host_files.walk(os.fspath(directory), [file], ())):
        return file
    return msgspec.structs.replace(file, spares_directory=True)


def _add_host_file(tree: ImageTree, path: str, source: Path) -> str:
    entry = host_files.read_entry(source)
    assert entry, "it is a file or a directory"
    return tree.add(path, entry)


def _add_libraries(tree: ImageTree, libraries: SharedLibraries, *, keeps_existing: bool) -> None:
    """Adds libraries at their paths on this machine. With `keeps_existing`, those of the image have priority."""
    for library in libraries.paths:
        if not (keeps_existing and tree.exists(str(library))):
            _add_host_file(tree, str(library), library)
    # This machine may find a library by /etc/ld.so.cache or $LD_LIBRARY_PATH, which the image lacks.
    if directory := libraries.default_directory:
        for library in libraries.paths:
            if not tree.exists(str(directory / library.name)):
                tree.add(str(directory / library.name), _link_to(f"/{tree.resolve(str(library))}"))


def _check_libraries(tree: ImageTree, program: Path, libraries: SharedLibraries) -> None:
    """Raises CriCallError if neither this machine nor the image has a library of a program."""
    directories = [str(libraries.default_directory or ""), "lib", "usr/lib", "usr/local/lib"]
    added_names = {path.rpartition("/")[2] for layer in tree.layers for path in layer}
    for name in libraries.missing_names:
        if name not in added_names and not any(tree.exists(join(directory, name)) for directory in directories):
            raise operation_failed(f"{program} needs the library {name}, which is not on this machine or in the image")


def _add_program_links(tree: ImageTree, program: HostPathInImage, roots: Sequence[Path]) -> None:
    """Adds the other names of a program: the commands of busybox, and the paths without /usr."""
    directory, _, name = tree.resolve(program.target).rpartition("/")
    applets = [join(directory, applet) for applet in busybox_applets(program.source)]
    for applet in applets:
        if not _is_in_roots(applet, roots) and not tree.exists(applet):
            tree.add(applet, _link_to(name))
    for path in (join(directory, name), *applets):
        short_path = _path_without_usr(path, roots)
        if short_path and not tree.exists(short_path):
            tree.add(short_path, _link_to(f"../{path}"))


def _path_without_usr(program: str, roots: Sequence[Path]) -> str:
    """Returns `bin/sh` for `usr/bin/sh` if the root has a directory `bin` of its own that lacks `sh`; otherwise ""."""
    short_path = program.removeprefix("usr/")
    if dirname(program) not in ("usr/bin", "usr/sbin") or _is_in_roots(short_path, roots):
        return ""
    directories = [root / dirname(short_path) for root in roots]
    return short_path if any(path.is_dir() and not path.is_symlink() for path in directories) else ""


def _is_in_roots(path: str, roots: Sequence[Path]) -> bool:
    return any(os.path.lexists(root / path) for root in roots)


def _link_to(target: str) -> LayerEntry:
    return LayerEntry(kind=tarfile.SYMTYPE, mode=0o777, link=target)
