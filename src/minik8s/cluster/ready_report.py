"""The lines that `minik8s up` prints when a cluster is ready: its context, its ports, warnings, and the next steps."""

import os
import shlex
import shutil
from collections.abc import Iterator
from pathlib import Path

from minik8s.cluster import doctor
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.kubeconfig_files import requested_kubeconfig_path
from minik8s.cluster.directory.record import PublishedPort
from minik8s.cluster.directory.runtime_notes import isolation_warning
from minik8s.cluster.startup import machine_network
from minik8s.kit.net.own_address import MACHINE_HOST
from minik8s.kit.net.proxy_bypass import proxy_warning
from minik8s.kit.process.advice import advised_command

_MANY_NODES = 100  # From this size on, the short lifecycle of simulated pods is suggested.
_INGRESS_TARGETS = {80: "Ingresses (HTTP)", 443: "Ingresses (HTTPS)"}


def ready_report(cluster: Cluster, directory: Path, kubeconfig_file: Path, elapsed_s: float) -> Iterator[str]:
    """Yield the lines for a cluster whose context has been added to `kubeconfig_file`."""
    yield f"ready in {elapsed_s:.2f} s: context {cluster.context} in {kubeconfig_file}"
    yield from _port_notes(cluster)
    yield from _mount_notes(cluster)
    yield from _engine_notes(cluster, directory)
    if warning := machine_network.overlap_warning(machine_network.routed_ranges(cluster)):
        yield f"warning: {warning}"
    if warning := proxy_warning(os.environ):
        yield f"warning: {warning}"
    yield from _next_steps(cluster, directory, kubeconfig_file)


def _port_notes(cluster: Cluster) -> Iterator[str]:
    for published in cluster.published_ports:
        target = _INGRESS_TARGETS.get(published.target, f"the node port {published.target}")
        if published.node:
            target = _mapped_target(published, cluster)
        yield f"{published.ip}:{published.port} is published for {target}"
    for port in cluster.open_ports:
        yield f"127.0.0.1:{port} is open to pods, as {MACHINE_HOST}:{port}"


def _mount_notes(cluster: Cluster) -> Iterator[str]:
    for mount in cluster.mounts:
        verb = "read" if mount.is_read_only else "change"
        yield f"pods can {verb} {mount.machine_path} of this machine, as the hostPath {mount.node_path}"
    yield from withheld_path_warnings(cluster)


def withheld_path_warnings(cluster: Cluster) -> Iterator[str]:
    """Yield a line for each path of the machine for which pods wait."""
    for path in cluster.withheld_paths:
        mount = shlex.quote(str(cluster.machine_paths.advised_mount(path)))
        yield (
            f"warning: pods with the hostPath {path} do not start, as it is too wide to stay mounted unasked. Start "
            f"the cluster with --mount {mount} for the machine's, or with --unmount {shlex.quote(path)} for the node's"
        )


def _mapped_target(port: PublishedPort, cluster: Cluster) -> str:
    target = f"the {port.protocol} port {port.target} of {cluster.registered_name(port.node)}"
    if port.reaches_ingress:
        return f"{target}. While no pod has that port, the built-in controller serves Ingresses there"
    return target


def _engine_notes(cluster: Cluster, directory: Path) -> Iterator[str]:
    if cluster.engine == "process" and cluster.nodes and (warning := isolation_warning(directory)):
        yield f"warning: {warning}"
        return
    if cluster.engine == "fake" and cluster.nodes >= _MANY_NODES and cluster.pod_lifecycle == "full":
        yield (
            "simulated pods have all states and events of real ones; thousands of them start faster if you stop "
            "the cluster and start it with --pod-lifecycle short"
        )
    if cluster.engine != "fake" and cluster.nodes and (warning := doctor.single_user_warning()):
        yield f"warning: {warning}"


def _next_steps(cluster: Cluster, directory: Path, kubeconfig_file: Path) -> Iterator[str]:
    requested = requested_kubeconfig_path(cluster)
    quoted = shlex.quote(str(kubeconfig_file))
    if kubeconfig_file != requested:
        yield f"{requested} cannot take a context. To use this cluster: export KUBECONFIG={quoted}"
    flag = f" --kubeconfig {quoted}" if cluster.kubeconfig or kubeconfig_file != requested else ""
    kubectl = "kubectl" if shutil.which("kubectl") else "minik8s kubectl"
    commands = [advised_command(directory, command, is_short=True) for command in ("status", "down")]
    yield f"next: {kubectl}{flag} get nodes; {'; '.join(commands)}"
