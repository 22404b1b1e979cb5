"""`kubectl port-forward`: forwards ports of this machine to a pod."""

import asyncio
import contextlib
import os
import sys
from functools import partial
from ipaddress import ip_address
from itertools import count
from typing import Any

from minik8s.api.documents import Document, status_of
from minik8s.api.syntax.go_values import go_quote
from minik8s.client.blocking.errors import CommandError
from minik8s.kit.net.backlog import BACKLOG
from minik8s.kubectl.command_context import CommandContext
from minik8s.kubectl.command_line import CommandSpec, FlagDefinition, FlagValues, PositionalArguments
from minik8s.kubectl.pod_selection import wait_for_pod
from minik8s.kubectl.resource_arguments import parse_arguments
lazy from minik8s.kubectl.remote_command import open_spdy_connection

_CHUNK_BYTES = 64 * 1024
_PROTOCOLS = ("portforward.k8s.io",)
_PORT_MAX = 65535


def run(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    if len(words) < 2:
        usage = "See 'kubectl port-forward -h' for help and examples"
        raise CommandError(f"TYPE/NAME and list of ports are required for port-forward\n{usage}")
    pod = wait_for_pod(kubectl, words[0], flags.pod_running_timeout)
    if (phase := status_of(pod).get("phase")) != "Running":
        raise CommandError(f"unable to forward port because pod is not running. Current status={phase}")
    pairs = [_parse_port_pair(kubectl, words[0], pod, text) for text in words[1:]]
    asyncio.run(_forward_ports(kubectl, pod, pairs, _listen_addresses(flags.address)))


def _listen_addresses(texts: list[str]) -> dict[str, bool]:
    """Returns each address to listen on, and whether it stands for `localhost`. Of those, one is sufficient.

    Raises CommandError.
    """
    hosts: dict[str, bool] = {}
    for text in texts:
        if text == "localhost":
            hosts = dict.fromkeys(("127.0.0.1", "::1"), True) | hosts
            continue
        try:
            ip_address(text)
        except ValueError:
            raise CommandError(f"{text} is not a valid IP") from None
        hosts[text] = False
    return hosts


def _parse_port_pair(kubectl: CommandContext, resource_argument: str, pod: Document, text: str) -> tuple[int, int]:
    """Parses `8080:80`, `80`, `:80` or `web:http` to (local port, remote port).

    A Service's port is translated to the port of its pods.
    """
    local, colon, remote = text.partition(":")
    if not colon:
        remote = local
    service = None
    if "/" in resource_argument:
        [(resource, name)] = parse_arguments(kubectl, [resource_argument])
        if resource.full_name == "services":
            service = kubectl.rest.get(resource.url_path(kubectl.namespace, name))
    requested_port, container_port = _resolve_port(service, pod, remote)
    if not colon:
        local = str(requested_port)
    return _parse_local_port(local), container_port


def _parse_local_port(text: str) -> int:
    """Returns 0, for any free port, if the text is empty."""
    if not text:
        return 0
    if text.isdecimal() and int(text) <= _PORT_MAX:
        return int(text)
    reason = "value out of range" if text.isdecimal() else "invalid syntax"
    raise CommandError(f"error parsing local port '{text}': strconv.ParseUint: parsing {go_quote(text)}: {reason}")


def _resolve_port(service: Document | None, pod: Document, text: str) -> tuple[int, int]:
    """Returns the requested port of the Service or pod, and the container's port."""
    if service is not None:
        for port in service["spec"].get("ports") or []:
            if text in (str(port["port"]), port.get("name")):
                target = port.get("targetPort", port["port"])
                return port["port"], target if isinstance(target, int) else _container_port_by_name(pod, target)
        raise CommandError(f"Service {service['metadata']['name']} does not have a service port {text}")
    number = int(text) if text.isdigit() else _container_port_by_name(pod, text)
    if not 0 < number <= _PORT_MAX:
        raise CommandError("remote port must be > 0" if not number else f"invalid port {text}")
    return number, number


def _container_port_by_name(pod: Document, name: str) -> int:
    for container in pod["spec"]["containers"]:
        for port in container.get("ports") or []:
            if port.get("name") == name:
                return int(port["containerPort"])
    raise CommandError(f"Pod '{pod['metadata']['name']}' does not have a named port '{name}'")


async def _forward_ports(
    kubectl: CommandContext, pod: Document, pairs: list[tuple[int, int]], hosts: dict[str, bool]
) -> None:
    metadata = pod["metadata"]
    path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}/portforward"
    async with open_spdy_connection(kubectl.rest, path, _PROTOCOLS) as connection, contextlib.AsyncExitStack() as stack:
        forwarder = PortForwarder(connection)
        are_listening = [await forwarder.listen(stack, hosts, local, remote) for local, remote in pairs]
        if not any(are_listening):
            ports = " ".join(f"{{{local} {remote}}}" for local, remote in pairs)
            raise CommandError(f"unable to listen on any of the requested ports: [{ports}]")
        await connection.accept_stream()  # The node never opens streams, so this returns only when the connection ends.
    raise CommandError("lost connection to pod")


class PortForwarder:
    """Accepts connections on local ports, and forwards them to the pod."""

    def __init__(self, connection: Any) -> None:
        self._connection = connection
        self._request_ids = count()

    async def listen(self, stack: contextlib.AsyncExitStack, hosts: dict[str, bool], local: int, remote: int) -> bool:
        """Listens on each of `hosts` that is available.

        Returns False and prints an error if a required address is not available.
        """
        errors: dict[str, str] = {}  # by host
        for host in hosts:
            url_host = f"[{host}]" if ":" in host else host
            try:
                forward = partial(self._forward_connection, remote)
                server = await asyncio.start_server(forward, host, local, backlog=BACKLOG)
            except OSError as error:
                reason = os.strerror(error.errno).lower() if error.errno else str(error)
                errors[host] = f"unable to create listener: Error listen {url_host}:{local}: {reason}"
                continue
            stack.callback(server.close)
            # The free port that was chosen for the first address is used for the others as well.
            _, local, *_ = server.sockets[0].getsockname()
            print(f"Forwarding from {url_host}:{local} -> {remote}", flush=True)

        # Of the addresses of localhost, all but one may fail.
        localhost_addresses = {host for host, is_localhost in hosts.items() if is_localhost}
        if not errors or errors.keys() < localhost_addresses:
            return True
        reason = f"Listeners failed to create with the following errors: [{' '.join(errors.values())}]"
        print(f"Unable to listen on port {local}: {reason}", file=sys.stderr)
        return False

    async def _forward_connection(
        self, remote: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Forwards one connection with two streams: one for data, one for errors."""
        headers = {"port": str(remote), "requestid": str(next(self._request_ids))}
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            _, local, *_ = writer.get_extra_info("sockname")
            print(f"Handling connection for {local}", flush=True)
            error_stream = await self._connection.open_stream({"streamtype": "error", **headers})
            await error_stream.half_close()
            data_stream = await self._connection.open_stream({"streamtype": "data", **headers})
            sending = asyncio.create_task(_copy_to_stream(reader, data_stream))
            with contextlib.suppress(OSError):
                while chunk := await data_stream.read():
                    writer.write(chunk)
                    await writer.drain()
            sending.cancel()
            await data_stream.reset()
            if reason := await error_stream.read():
                message = f"an error occurred forwarding to port {remote}: {reason.decode(errors='replace')}"
                print(f"error: {message}", file=sys.stderr)


async def _copy_to_stream(reader: asyncio.StreamReader, data: Any) -> None:
    with contextlib.suppress(OSError):
        while chunk := await reader.read(_CHUNK_BYTES):
            await data.write(chunk)
        await data.half_close()
    if reader.exception():  # The client has reset its connection. Its streams would count towards the node's limit.
        await data.reset()


COMMAND = CommandSpec(
    "port-forward POD|TYPE/NAME [LOCAL:]REMOTE...",
    "",
    run,
    (
        FlagDefinition(
            "address", kind="list", default=["localhost"], help="Addresses to listen on, separated by commas."
        ),
        FlagDefinition("pod-running-timeout", kind="duration", default=60.0, help="How long to wait for a pod."),
    ),
    examples="kubectl port-forward service/web 8080:80\nkubectl port-forward pod/web-0 :5000",
)
