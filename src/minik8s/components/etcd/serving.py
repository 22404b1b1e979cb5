"""Runs the member of the process `etcd`, with etcd's signs of readiness and its way to end."""

import asyncio
import os
import signal
import socket
import sys
from collections.abc import Mapping

import click
import msgspec

from minik8s.components.etcd.log_outputs import configure_log
from minik8s.components.etcd.member_config import member_config
from minik8s.components.etcd.settings import EtcdSettings
from minik8s.components.store import tune_garbage_collector
from minik8s.kit.data import ids
from minik8s.kit.process import run
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.log import get_logger
from minik8s.kit.process.open_files import raise_open_files_limit
from minik8s.kit.time.clock import SystemClock
from minik8s.store.member import Config, Member

log = get_logger(__name__)

_READINESS_POLL_S = 0.02
_SERVES_TLS = "serving client traffic securely"
_SERVES_PLAIN = "serving client traffic insecurely; this is strongly discouraged!"


def serve(settings: EtcdSettings, listeners: Mapping[str, socket.socket]) -> int:
    """Runs the member until it ends, and returns the exit code. `listeners` are its open ports for clients, by URL."""
    try:
        configure_log(settings.values)
        if settings.ignored:
            log.warning("the store of minik8s ignores these settings", names=" ".join(settings.ignored))
        if settings.values.get("enable-v2"):
            log.warning("despite --enable-v2, the store of minik8s has no v2 API: requests for /v2 get 404")
        config = member_config(settings.values)
        if listeners:
            config = msgspec.structs.replace(config, listen_client_urls=list(listeners), client_listeners=listeners)
        member = _AnnouncedMember(config, os.environ.get("NOTIFY_SOCKET", ""))
    except (ValueError, StartError, click.UsageError) as error:
        sys.exit(f"etcd: {error}")
    raise_open_files_limit()  # as every Go program does
    tune_garbage_collector()
    code = run.serve(member)
    if member.stop_signal and not code:
        # As with etcd, the parent learns that the signal has ended the process. Process 1 survives this, and returns 0.
        signal.signal(member.stop_signal, signal.SIG_DFL)
        signal.raise_signal(member.stop_signal)
    return code


class _AnnouncedMember(Member):
    """A member that tells the log and systemd when it first serves, and remembers which signal has stopped it."""

    def __init__(self, config: Config, notify_socket: str) -> None:
        super().__init__(config, clock=SystemClock(), rng=ids.system_random())
        self._notify_socket = notify_socket
        self.stop_signal = 0  # until a signal has arrived

    async def run(self) -> None:
        task = asyncio.current_task()
        assert task
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, self._stop, task, number)
        async with asyncio.TaskGroup() as group:
            group.create_task(self._announce_readiness())
            await super().run()

    def _stop(self, task: asyncio.Task[None], number: int) -> None:
        self.stop_signal = number
        task.cancel()

    async def _announce_readiness(self) -> None:
        while self.why_not_serving():  # noqa: ASYNC110  # Its conditions have no common event.
            await asyncio.sleep(_READINESS_POLL_S)
        # Harnesses wait for these words, and read the port from the lines after them.
        log.info("ready to serve client requests")
        for url in self._config.listen_client_urls:
            scheme, _, address = url.partition("://")
            log.info(_SERVES_TLS if scheme == "https" else _SERVES_PLAIN, traffic="grpc+http", address=address)
        for path in self._config.client_sockets:
            log.info(_SERVES_PLAIN, traffic="grpc+http", address=path)
        if self._notify_socket:
            _notify_systemd(self._notify_socket)


def _notify_systemd(address: str) -> None:
    # A leading @ stands for the zero byte with which the name of an abstract socket begins.
    socket_name = "\0" + address[1:] if address.startswith("@") else address
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as connection:
            connection.settimeout(1)
            connection.sendto(b"READY=1", socket_name)
    except OSError as error:
        log.error("cannot tell systemd that the member is ready", socket=address, error=error)
