"""`minik8s runtime`: runs a container runtime that serves CRI on a Unix socket."""

import os
from pathlib import Path

import click

from minik8s.components.options.component import as_component_command
from minik8s.components.options.option_types import parse_key_value_pairs
from minik8s.components.options.registry import image_limit_flags, registry_flags
from minik8s.kit.data import ids
from minik8s.kit.process.open_files import raise_open_files_limit
from minik8s.kit.process.run import Component
from minik8s.kit.process.umask import node_umask
from minik8s.kit.time.clock import SystemClock
from minik8s.node.runtime.shutdown_files import GRACE_S_MAX
lazy from minik8s.node.runtime.engines.engine import EngineOptions
lazy from minik8s.node.runtime.images.content_store import current_user_subdirectory
lazy from minik8s.node.runtime.images.limits import ImageLimits
lazy from minik8s.node.runtime.images.registry_hosts import RegistriesConfig
lazy from minik8s.node.runtime.server import Config, RuntimeServer

# Containers inherit this limit. The hard one can be a billion, and some programs size their tables by it.
_OPEN_FILES = 65_536


@click.command(
    epilog="""\b
Example:
  minik8s runtime --listen unix:///tmp/n1/cri.sock --root /tmp/n1/runtime
  minik8s kubelet --container-runtime-endpoint unix:///tmp/n1/cri.sock …"""
)
@click.option(
    "--listen",
    required=True,
    metavar="unix:///PATH",
    help="Unix socket at which the runtime serves CRI. The runtime creates it.",
)
@click.option(
    "--root",
    required=True,
    type=click.Path(path_type=Path, file_okay=False),
    help="Directory for the runtime's data: the state of containers, and images. It is created if it does not exist. "
    "Each runtime needs its own.",
)
@click.option(
    "--engine",
    default="process",
    show_default=True,
    metavar="[process|oci|fake]",
    help="What runs containers. `process`: images, without runc; needs root of a user namespace with its own network, "
    "and otherwise runs only the image `any`. `oci`: images, with runc or crun; needs root, possibly of a user "
    "namespace. `fake`: nothing, containers are only reported as running.",
)
@click.option(
    "--mount-namespaces/--no-mount-namespaces",
    default=None,
    help="Give each container namespaces, which images and volumes need. If the machine does not allow it, the runtime "
    "does not start. With --no-mount-namespaces, only the image `any` runs, without volumes, and confined by Landlock. "
    "Ignored with engines other than process.  [default: if the machine allows it]",
)
@click.option(
    "--allow-unconfined-pods",
    type=bool,
    default=False,
    metavar="true|false",
    envvar="MINIK8S_ALLOW_UNCONFINED_PODS",
    help="On a machine with neither user namespaces nor Landlock, run the image `any` anyway. Such pods can do all "
    "that you can. Ignored with engines other than process.  "
    "[default: $MINIK8S_ALLOW_UNCONFINED_PODS, or else false]",
)
@click.option(
    "--ignore-file-permissions",
    type=bool,
    default=False,
    metavar="true|false",
    envvar="MINIK8S_IGNORE_FILE_PERMISSIONS",
    help="Without root and uidmap, run containers of users other than root anyway. They can read and write what root "
    "can. Ignored with engines other than process.  [default: $MINIK8S_IGNORE_FILE_PERMISSIONS, or else false]",
)
@click.option(
    "--program-path",
    default=lambda: os.environ.get("PATH", ""),
    metavar="DIRECTORY:…",
    help="Directories in which `python3` is searched. The image `any` has the Python environment of the first one. "
    "Ignored with --engine fake.  [default: $PATH]",
)
@click.option(
    "--cni-bin-dir",
    default="/usr/lib/cni",
    show_default=True,
    type=click.Path(path_type=Path, readable=False),
    help="Directory of the CNI plugins. If bridge, host-local, loopback, portmap or ptp is missing there, a built-in "
    "version is used. Ignored for pods without namespaces.",
)
@click.option(
    "--cni-conf-dir",
    default="/etc/cni/net.d",
    show_default=True,
    type=click.Path(path_type=Path, readable=False),
    help="Directory of CNI configurations. The first one by name is used for new pods. If there is none, pods are "
    "connected by a bridge with the node's pod CIDR. Ignored for pods without namespaces.",
)
@click.option(
    "--runtime-handlers",
    default="",
    metavar="HANDLER=PROGRAM,…",
    help="OCI runtimes that pods can select by a RuntimeClass, separated by commas: the `handler` of the "
    "RuntimeClass, and a program with the commands of runc, such as crun=/usr/bin/crun. Ignored without --engine "
    "oci.  [default: only the handler `runc`, which is also used without a RuntimeClass]",
)
@click.option(
    "--image-dir",
    type=click.Path(path_type=Path),
    help="Directory for images, which several runtimes can share. It is created if it does not exist. Ignored with "
    "--engine fake.  [default: the directory `images` in --root]",
)
@click.option(
    "--image-pool",
    type=click.Path(path_type=Path),
    help="Directory for the content of images that several --image-dir directories share, so that it is stored once. "
    "It is created if it does not exist. Ignored if the runtime already has images, and with --engine fake.  "
    "[default: not shared]",
)
@registry_flags
@image_limit_flags
@click.option(
    "--registry-network",
    type=click.Path(path_type=Path, exists=True),
    metavar="FILE",
    help="Network namespace from which the runtime reaches registries, such as /proc/PID/ns/net. Ignored with "
    "--engine fake.  [default: the runtime's own]",
)
@click.option(
    "--node-files",
    type=click.Path(path_type=Path),
    metavar="DIRECTORY",
    help="Directory that stands for `/` in the hostPaths of the node. CDI specifications in its /etc/cdi and "
    "/var/run/cdi take precedence over the machine's.  [default: read only the machine's]",
)
@click.option(
    "--stop-grace",
    default=GRACE_S_MAX,
    show_default=True,
    help="When the runtime itself stops, containers get the grace period of their pod, but at most this many seconds. "
    "Then they are killed.",
)
@node_umask()
@as_component_command
def command(
    listen: str,
    root: Path,
    engine: str,
    image_dir: Path | None,
    image_pool: Path | None,
    cni_bin_dir: Path,
    cni_conf_dir: Path,
    runtime_handlers: str,
    registries: RegistriesConfig,
    limits: ImageLimits,
    registry_network: Path | None,
    mount_namespaces: bool | None,
    allow_unconfined_pods: bool,
    ignore_file_permissions: bool,
    program_path: str,
    node_files: Path | None,
    stop_grace: float,
) -> Component:
    """Run a container runtime that serves CRI.

    On SIGTERM and SIGINT it stops its containers. If it is killed, they continue to run, and it manages them again
    after its next start.
    """
    if not listen.startswith("unix:///"):
        raise click.BadParameter("must be unix:// followed by an absolute path", param_hint="--listen")
    if engine == "oci":  # Other engines read neither directory. Where Docker runs, only root may read /etc/cni/net.d.
        _require_readable_if_present("--cni-bin-dir", cni_bin_dir)
        _require_readable_if_present("--cni-conf-dir", cni_conf_dir)

    raise_open_files_limit(_OPEN_FILES)
    config = Config(
        listen=Path(listen.removeprefix("unix://")),
        root=root.absolute(),
        engine=engine,
        options=EngineOptions(
            mount_namespaces=mount_namespaces,
            allows_unconfined=allow_unconfined_pods,
            ignores_file_permissions=ignore_file_permissions,
            program_path=program_path,
            cni_bin_dir=cni_bin_dir.absolute(),
            cni_conf_dir=cni_conf_dir.absolute(),
            runtime_handlers=parse_key_value_pairs("--runtime-handlers", runtime_handlers),
            registries=registries,
            image_limits=limits,
            registry_network=registry_network,
            image_dir=image_dir.absolute() if image_dir else None,
            image_pool=current_user_subdirectory(image_pool.absolute()) if image_pool else None,
        ),
        stop_grace_s=stop_grace,
        node_files=node_files.absolute() if node_files else None,
    )
    return RuntimeServer(config, clock=SystemClock(), rng=ids.system_random())


def _require_readable_if_present(flag: str, directory: Path) -> None:
    if os.access(directory, os.F_OK) and not os.access(directory, os.R_OK):
        raise click.BadParameter(f"Path '{directory}' is not readable.", param_hint=[flag])
