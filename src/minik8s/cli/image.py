"""`minik8s image`: manages the container images of a cluster or runtime with the engine `oci`, also without internet.

It works on the image directory directly, whether the runtime is running or not. CRI is not used, because it has no call
to load an image. Several processes may use an image store at the same time (node/runtime/images/records.py).
"""

import asyncio
import errno
import os
import shlex
import subprocess
import sys
from collections.abc import Callable, Coroutine
from functools import partial, wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from minik8s.cli.options.cluster_selection import (
    AmbiguousClusterError,
    cluster_flags,
    require_name_among_several,
    select_cluster_directory,
)
from minik8s.cli.options.registry import image_limit_flags, registry_flags
from minik8s.cluster.directory.cluster import ClusterError, image_pool_directory, load_cluster
from minik8s.cluster.directory.other_users import check_user
from minik8s.kit.process.advice import advised_command
from minik8s.kit.process.python_command import PYTHON
from minik8s.kit.process.umask import node_umask
from minik8s.kit.rootless import id_mappings, run_as_namespace_root

if TYPE_CHECKING:
    from minik8s.node.runtime.images.image import Image
    from minik8s.node.runtime.images.limits import ImageLimits
    from minik8s.node.runtime.images.registry_hosts import RegistriesConfig
    from minik8s.node.runtime.images.store import ImageStore

    OpenStore = Callable[..., ImageStore]

_MB = 1_000_000
_REPLACED_IMAGES_MIN = 3  # `load` mentions `prune` from this number on.
_DIRECTORY_KEY = "minik8s.image.directory"  # The key of the selected directory in the context.
_RUN_MAIN = "from minik8s.cli.main import main; main()"
_LINE_START = "\r\x1b[K"  # Returns to the start of the line and clears it.
_SHORT_ID_CHARS = 13
_PROGRESS_INTERVAL_S = 0.2


def _with_image_store(command: Callable[..., None]) -> Callable[..., None]:
    """Adds the flags that select a cluster or a single runtime. The command gets its image store."""

    @cluster_flags
    @click.option(
        "--root",
        type=click.Path(path_type=Path, file_okay=False),
        help="The --root of a `minik8s runtime --engine oci` that you started yourself, without --image-dir. The "
        "command then works on the images in its subdirectory `images`, and ignores --name and --data-dir.  [default: "
        "the images of the cluster in --name]",
    )
    @wraps(command)
    @node_umask()
    def with_store(*args: Any, name: str | None, data_dir: Path | None, root: Path | None, **options: Any) -> None:
        from minik8s.node.runtime.images.content_store import current_user_subdirectory
        from minik8s.node.runtime.images.store import ImageStore

        directory = _accessible_directory(name, data_dir, root)
        click.get_current_context().meta[_DIRECTORY_KEY] = directory
        pool = None if root else current_user_subdirectory(image_pool_directory(directory))
        command(*args, open_store=partial(ImageStore, directory / "images", pool=pool), **options)

    return with_store


def _accessible_directory(name: str | None, data_dir: Path | None, root: Path | None) -> Path:
    """Returns the directory of the selected cluster or runtime, if this process may work on its images.

    For a rootless cluster, it runs the whole command again in the cluster's user namespace, and exits.
    """
    subcommand = click.get_current_context().command
    try:
        if subcommand in (remove, prune) and not root:
            require_name_among_several(name, data_dir)
        directory = root or _cluster_directory(name, data_dir)
        check_user(directory, creates_files=subcommand is not list_images)
        if os.getuid() != 0 and (cluster := load_cluster(directory)) and cluster.is_rootless:
            # The files belong to many users, who only exist in the user namespace of the cluster.
            raise SystemExit(run_as_namespace_root.run([*PYTHON, "-c", _RUN_MAIN, *sys.argv[1:]]))
    except ClusterError as error:
        raise click.ClickException(str(error)) from error
    return directory


def _with_docker_save_fallback(command: Callable[..., None]) -> Callable[..., None]:
    """Converts `load IMAGE` to `docker save IMAGE | minik8s image load -`.

    The image is exported here, before the command may enter the namespace of a rootless cluster. In there, Docker and
    podman would look for the images of another user.
    """

    @wraps(command)
    def with_archive(*, file: str, daemon: str, **options: Any) -> None:
        if file == "-" or (not daemon and Path(file).exists()):
            command(file=file, **options)
            return
        if file.startswith(("/", ".")) or file.endswith((".tar", ".tar.gz", ".tgz")):  # cannot be an image name
            raise click.ClickException(f'there is no file "{file}"')
        from minik8s.node.runtime.errors import CriCallError
        from minik8s.node.runtime.images import docker_and_podman

        flags = [f"--{name.replace('_', '-')}={value}" for name, value in options.items() if value]
        try:
            daemons = [daemon] if daemon else docker_and_podman.installed_daemons()
            source = docker_and_podman.daemon_with_image(file, daemons)
            with docker_and_podman.export_image(source, file) as archive:
                load_command = [*PYTHON, "-c", _RUN_MAIN, "image", "load", "-", f"--saved-as={file}", *flags]
                raise SystemExit(subprocess.run(load_command, stdin=archive, check=False).returncode)
        except (CriCallError, OSError) as error:
            raise click.ClickException(str(error)) from error

    return with_archive


def _cluster_directory(name: str | None, data_dir: Path | None) -> Path:
    hint = "use a cluster made with minik8s up --engine oci, or a runtime's --root"
    try:
        directory = select_cluster_directory(name, data_dir)
    except AmbiguousClusterError:
        raise
    except ClusterError as error:
        raise ClusterError(f"{error}: {hint}") from error
    cluster = load_cluster(directory)
    if cluster is not None and cluster.engine == "fake":
        raise ClusterError(f"cluster {cluster.name} has simulated pods and no images: {hint}")
    return directory


@click.group(
    epilog="""\b
Example, without a registry:
  minik8s image build busybox:1 busybox --output busybox.tar
  minik8s image load busybox.tar
  minik8s image list"""
)
def command() -> None:
    """Pull, load, list, remove, prune and build images.

    The images are those of a cluster or of a runtime with the engine `oci`. containerd has its own images; import an
    archive that is built here with `ctr -n k8s.io images import FILE`.
    """


@command.command("list")
@_with_image_store
def list_images(open_store: "OpenStore") -> None:
    """List the images with their IDs and sizes."""
    click.echo(f"{'IMAGE':<60} {'ID':<13} SIZE")
    for image in sorted(open_store().list(), key=lambda image: image.repo_tags):
        for name in image.repo_tags or ("<none>",):
            click.echo(f"{name:<60} {_short_id(image)} {image.size_bytes / _MB:.1f}MB")


@command.command("load")
@click.argument("file", metavar="FILE|FOLDER|-|IMAGE")
@click.option(
    "--from",
    "daemon",
    type=click.Choice(["docker", "podman"]),
    help="Load the image IMAGE from Docker or from podman, even if there is a file of this name.  [default: the file "
    "or directory of this name; if there is none, the image of Docker, or that of podman if Docker does not have it]",
)
@click.option(
    "--tag",
    default="",
    metavar="NAME",
    help="Name for the image, such as web:1, instead of the names in the archive. Only for archives with one "
    "image; required if that has no name.  [default: the names in the archive, and IMAGE as you typed it]",
)
@click.option("--saved-as", default="", hidden=True, help="The name that Docker or podman was asked for.")
@_with_docker_save_fallback
@image_limit_flags
@_with_image_store
def load_archive(file: str, tag: str, saved_as: str, limits: "ImageLimits", open_store: "OpenStore") -> None:
    """Load images from an archive, or an image from a running Docker or podman.

    FILE is an archive from docker save, podman save, ctr images export, skopeo copy or minik8s image build, and may be
    compressed. - reads it from standard input. FOLDER is an OCI layout. IMAGE is an image of Docker or podman.

    \b
    minik8s image load web.tar.gz
    docker save web:1 | minik8s image load -
    minik8s image load web:1                  # from Docker; where there is none, from podman
    """

    async def load() -> "list[Image]":
        source = sys.stdin.buffer if file == "-" else Path(file)
        return await open_store(limits=limits).load(source, tag, saved_as)

    if file == "-" and sys.stdin.isatty():
        raise click.ClickException("standard input is a terminal: docker save IMAGE | minik8s image load -")
    for image in _run_and_report_errors(load()):
        click.echo(f"loaded {', '.join(image.repo_tags)}")
    if (count := len(open_store().replaced_images())) >= _REPLACED_IMAGES_MIN:
        click.echo(f"{count} replaced images are still on the disk. To remove them: {_prune_command()}", err=True)
    _warn_of_missing_users()


@command.command()
@click.argument("image")
@click.option(
    "--username",
    default="",
    help="User name at the registry, for this command only. The command asks for the password on the terminal.  "
    "[default: the login for this registry in the files of --registry-login; if there is none, anonymous]",
)
@registry_flags
@image_limit_flags
@_with_image_store
def pull(
    image: str, username: str, registries: "RegistriesConfig", limits: "ImageLimits", open_store: "OpenStore"
) -> None:
    """Pull IMAGE, such as busybox:1 or ghcr.io/org/app:v2, from its registry.

    You do not need --username if you have logged in by `docker login` or `podman login`.
    """
    from minik8s.node.runtime.images.logins import RegistryCredentials
    from minik8s.node.runtime.images.progress import PullProgress

    async def fetch() -> str:
        store = open_store(registries, limits=limits)
        progress = PullProgress()
        progress_task = asyncio.create_task(_print_progress(progress)) if sys.stderr.isatty() else None
        try:
            return (await store.pull(image, RegistryCredentials(username, password), progress)).id
        finally:
            if progress_task:
                progress_task.cancel()
                click.echo(_LINE_START, nl=False, err=True)

    password = click.prompt("Password", hide_input=True, err=True) if username else ""
    click.echo(f"pulled {image} ({_run_and_report_errors(fetch())})")
    _warn_of_missing_users()


@command.command()
@click.argument("image")
@_with_image_store
def remove(image: str, open_store: "OpenStore") -> None:
    """Remove IMAGE, named by one of its names or its ID, with all its names. Containers that use it keep running."""

    async def forget() -> bool:
        store = open_store()
        is_known = store.find_even_if_damaged(image) is not None
        await store.remove(image)
        return is_known

    if not _run_and_report_errors(forget()):
        raise click.ClickException(f'image "{image}" not found')
    click.echo(f"removed {image}")


@command.command()
@_with_image_store
def prune(open_store: "OpenStore") -> None:
    """Remove the images that later loads have replaced, and that no pod uses.

    An image stays if it has a tag or a registry's digest, or if a container uses it, even one that has exited. While
    the cluster runs, it also stays if a pod names it by its ID.
    """
    from minik8s.cluster.clients.pod_images import read_pod_images

    try:
        used_names = read_pod_images(click.get_current_context().meta[_DIRECTORY_KEY])
    except ClusterError as error:
        raise click.ClickException(str(error)) from error

    async def remove_replaced() -> "list[Image]":
        return await open_store().prune(used_names)

    removed = _run_and_report_errors(remove_replaced())
    for image in removed:
        click.echo(f"removed {_short_id(image)}")
    if not removed:
        click.echo("no image was removed")
    for image in open_store().list():
        if not image.repo_tags:
            reason = f"it has the name {image.repo_digests[0]}" if image.repo_digests else "a pod uses its files"
            click.echo(f"kept {_short_id(image)}: {reason}")


@command.command("build")
@click.argument("image")
@click.argument("items", nargs=-1, required=True, metavar="PATH[:TARGET]...")
@click.option(
    "--output",
    required=True,
    type=click.Path(path_type=Path, dir_okay=False),
    help="File to write the image archive to, for `minik8s image load`. An existing file is replaced.",
)
@click.option(
    "--command",
    "line",
    default="",
    help='Command that containers of the image run by default, with its arguments, such as "httpd -f". It is split '
    "into words as by a shell, but no shell runs it.  [default: the first argument PATH that is a file; none if all "
    "are directories]",
)
def build_archive(image: str, items: tuple[str, ...], output: Path, line: str) -> None:
    """Build the image IMAGE from programs and directories of this machine.

    PATH is a file or directory, or the name of a program in $PATH. TARGET is its path in the image. Without TARGET, a
    program keeps its path, and the content of a directory becomes the root of the image. The shared libraries of a
    program are included, and for busybox links for all its commands. Neither a Dockerfile nor .dockerignore is read.

    \b
    minik8s image build site:1 busybox ./html:/www --command "httpd -f -h /www" --output site.tar
    minik8s image build py:1 /usr/bin/python3 /usr/lib/python3.11:/usr/lib/python3.11 --output py.tar
    """
    from minik8s.node.runtime.images.build import build_image, parse_host_path_argument, unread_build_files

    async def write() -> None:
        paths = [parse_host_path_argument(item) for item in items]
        if unread := unread_build_files(paths, Path.cwd()):
            click.echo(
                f"warning: this command reads neither a Dockerfile nor .dockerignore, and packs every file, also "
                f"secret ones. To use {', '.join(map(str, unread))}, build the image with Docker or podman, and then "
                f"run: minik8s image load {shlex.quote(image)}",
                err=True,
            )
        build_image(output, image, paths, shlex.split(line))

    _run_and_report_errors(write())
    click.echo(f"wrote {output} ({output.stat().st_size / _MB:.1f}MB)")


def _short_id(image: "Image") -> str:
    return image.id.removeprefix("sha256:")[:_SHORT_ID_CHARS]


def _prune_command() -> str:
    context = click.get_current_context()
    if root := context.params["root"]:
        return shlex.join(["minik8s", "image", "prune", "--root", str(root.absolute())])
    return advised_command(context.meta[_DIRECTORY_KEY], "image", "prune")


def _warn_of_missing_users() -> None:
    if id_mappings.has_only_root():
        problem = "images have no user but root here, so servers such as nginx and PostgreSQL will not start"
        click.echo(
            f"warning: {problem}. {id_mappings.ROOT_ONLY_REMEDY}. `minik8s doctor` prints the commands.", err=True
        )


async def _print_progress(progress: object) -> None:
    """Prints the progress in a single line, which it updates until it is cancelled."""
    while True:
        click.echo(f"{_LINE_START}{progress}", nl=False, err=True)
        await asyncio.sleep(_PROGRESS_INTERVAL_S)


def _run_and_report_errors(work: Coroutine[Any, Any, Any]) -> Any:
    """Runs the coroutine and returns its result. Errors end the command with a message."""
    from minik8s.node.runtime.errors import CriCallError

    try:
        return asyncio.run(work)
    except (CriCallError, OSError, ValueError) as error:
        if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT):
            remedy = "free some space on the disk of the cluster's --data-dir, or of the archive that is written"
            raise click.ClickException(f"{error.strerror}: {remedy}") from error
        raise click.ClickException(str(error)) from error
