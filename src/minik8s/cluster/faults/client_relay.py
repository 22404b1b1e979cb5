"""Gives a program outside the cluster, such as an operator under test, a connection to the API that faults can hit.

The program gets a kubeconfig with the address of a TCP relay, which runs in a thread of this process. The relay applies
faults as a component does, under a name of its own. It forwards TLS, so the API server sees the program's certificate.
"""

import asyncio
import re
import socket
import tempfile
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from urllib.parse import urlsplit
from weakref import WeakSet

from minik8s.client.blocking import kubeconfig
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.faults.connection_faults import ALL
from minik8s.cluster.faults.outage import FaultError
from minik8s.cluster.faults.target_resolver import require_single_machine
from minik8s.cluster.faults.targets import list_fault_targets
from minik8s.cluster.processes.component_locks import injected_faults_directory
from minik8s.kit.net.backlog import BACKLOG
from minik8s.kit.net.relay import RelayConnection, relay_accepted_socket
from minik8s.kit.process.injected_faults import ProcessFaults
from minik8s.kit.process.listener import ConnectionAcceptor, ConnectionTasks
from minik8s.kit.process.network_fault_files import Address, listening_names


@contextmanager
def named_client(cluster: Cluster, directory: Path, name: str) -> Iterator[Path]:
    """Yield the path of a kubeconfig whose connections are the fault target `name`. Raises FaultError."""
    require_single_machine(cluster, directory)
    folder = injected_faults_directory(directory)
    _check_client_name(name, cluster, folder)

    api = urlsplit(cluster.api_url)
    assert api.hostname
    assert api.port
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=BACKLOG))
        kubeconfig_file = (
            Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="minik8s-client-"))) / "kubeconfig"
        )
        _, relay_port = listener.getsockname()
        url = f"https://127.0.0.1:{relay_port}"
        admin = ClusterCertificates(cluster, directory / "pki").admin_identity()
        kubeconfig.add_entries(kubeconfig_file, kubeconfig.admin_kubeconfig(cluster.context, url, admin))

        loop = stack.enter_context(closing(ProcessFaults(folder, [name]).new_event_loop()))
        is_over = asyncio.Event()
        relaying = _relay(listener, (api.hostname, api.port), is_over)
        thread = threading.Thread(target=loop.run_until_complete, args=[relaying], name="minik8s-client", daemon=True)
        thread.start()
        stack.callback(thread.join)
        stack.callback(loop.call_soon_threadsafe, is_over.set)
        yield kubeconfig_file


def _check_client_name(name: str, cluster: Cluster, faults_folder: Path) -> None:
    """Raise FaultError unless the name is valid, and no other target of faults has it."""
    if not re.fullmatch(r"[a-z0-9]([-a-z0-9]{0,38}[a-z0-9])?", name):
        raise FaultError(f"client name {name!r}: use up to 40 lower-case letters, digits and inner hyphens")
    components = [listener.partition("/")[0] for listener in cluster.ports]  # such as store-0 for "store-0/peer"
    if name in (ALL, *list_fault_targets(components), *cluster.node_names, *listening_names(faults_folder)):
        raise FaultError(f"client name {name!r} is already a target of faults: choose another one")


async def _relay(listener: socket.socket, api: Address, is_over: asyncio.Event) -> None:
    """Relay the connections of the listener to the API until `is_over` is set, and then reset them."""
    connections: WeakSet[RelayConnection] = WeakSet()

    async def connect() -> RelayConnection:
        _, server = await asyncio.get_running_loop().create_connection(RelayConnection, *api)
        connections.add(server)
        return server

    async with ConnectionTasks() as tasks:
        with closing(ConnectionAcceptor(listener, lambda client, _: relay_accepted_socket(client, connect()), tasks)):
            await is_over.wait()
    for server in list(connections):
        if server.peer:
            server.peer.reset()
        server.reset()
    await asyncio.sleep(0)  # Transports close their sockets in the next pass of the event loop.
