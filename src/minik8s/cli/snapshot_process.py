"""Runs the cluster of a snapshot in one process, and forks it on request.

    store.backup, nodes/ ─▶ all components run ─▶ no more writes: the process waits for requests ─▶ fork: they run again

While the process waits, its event loop does not run. So all forks begin with the same state. Each fork is a cluster
with its own directory, API address and store. It shares the memory that neither process has changed.
"""

import asyncio
import gc
import importlib
import json
import os
import signal
import socket
import sys
import time
from pathlib import Path
from typing import NoReturn

import click
import msgspec

from minik8s.cli.options.component import SharedProcess
from minik8s.cluster.backups import keys_to_drop
from minik8s.cluster.processes.child import PR_SET_PDEATHSIG, prctl
from minik8s.cluster.processes.process import find
from minik8s.cluster.processes.supervisor_state import STATE_FILE, State, TaskState, make_room
from minik8s.cluster.records.cluster import load, save
from minik8s.cluster.snapshots.fork_requests import SOCKET, ForkRequest, ForkResponse, read_request
from minik8s.cluster.snapshots.plan import PARTS
from minik8s.cluster.snapshots.snapshot import NODES, STORE, copy_tree
from minik8s.control.apiserver.storage.store import InProcessStore
from minik8s.kit.crypto.tls import Identity
from minik8s.kit.data import ids
from minik8s.kit.process import run
from minik8s.kit.process.forkable_loop import ForkableLoop, move_files
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import MachineClock, SystemClock
from minik8s.store import backup, commands, write_member_data
from minik8s.store.errors import EtcdError
from minik8s.store.local import LocalStore
from minik8s.store.server import Server, ServerConfig
from minik8s.wire.etcd import rpc_pb2

log = get_logger("minik8s.snapshot")

_LOOK_EVERY_S = 0.02
_QUIET_ROUNDS, _ROUNDS_MAX = 40, 1000
_IDLE_S = 0.002  # the CPU time of a round without work


@click.command()
@click.argument("store_port", type=int)
@click.argument("store_identity", nargs=3, type=click.Path(path_type=Path))
@click.argument("components", nargs=-1)
def command(store_port: int, store_identity: tuple[Path, Path, Path], components: tuple[str, ...]) -> None:
    """Run the snapshot in the current directory, and fork it on request until a signal."""
    store = LocalStore(clock=SystemClock(), rng=ids.system_random())
    with Path(STORE).open("rb") as file:
        state = backup.read(file)
    for key, end in keys_to_drop.addresses():
        state.apply(commands.DELETE_RANGE + rpc_pb2.DeleteRangeRequest(key=key, range_end=end).SerializeToString())
    backup.for_new_cluster(state)
    store.restore(state)
    together = SharedProcess(store=InProcessStore(store, EtcdError))
    for each in components:
        module, *args = json.loads(each)
        importlib.import_module(module).command.main(args=args, obj=together, standalone_mode=False)
    served = Server(ServerConfig([("127.0.0.1", store_port)], Identity(*store_identity)), store.service)

    async def main() -> None:
        async with asyncio.TaskGroup() as group:
            for part in together.parts:
                group.create_task(part.run())
            group.create_task(store.run())
            group.create_task(served.run())
            await _settle(together, store)
            asyncio.get_running_loop().call_soon(_wait_for_requests, accepted)

    accepted: list[ForkRequest] = []
    code = run.run_until_signalled("snapshot", main, ForkableLoop)
    if accepted and accepted[0].saves_data:
        write_member_data.write(store.service.machine, Path("store-0"))
    raise SystemExit(code)


async def _settle(together: SharedProcess, store: LocalStore) -> None:
    """Wait until all components are ready, and have nothing to do for a while."""
    mvcc, quiet, revision, thread_cpu_s = store.service.mvcc, 0, 0, 0.0
    for _ in range(_ROUNDS_MAX):
        await asyncio.sleep(_LOOK_EVERY_S)
        before_s, thread_cpu_s, before, revision = thread_cpu_s, time.process_time(), revision, mvcc.revision
        faults = [fault for part in together.parts for check in part.component.checks().values() if (fault := check())]
        # Rounds count, and not seconds: on a busy machine, time passes while there is work to do.
        quiet = 0 if faults or revision != before or thread_cpu_s - before_s > _IDLE_S else quiet + 1
        if quiet == _QUIET_ROUNDS:
            break
    log.info("ready to fork", revision=revision, quiet_rounds=quiet, faults="; ".join(faults))


def _wait_for_requests(accepted: list[ForkRequest]) -> None:
    """Fork for each request. Returns only in the forks, whose event loop continues, and adds the request to
    `accepted`."""
    loop = asyncio.get_running_loop()
    assert isinstance(loop, ForkableLoop)
    handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT, signal.SIGCHLD)}
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, signal.SIG_DFL)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The kernel then removes forks that have ended.
    gc.collect()
    gc.freeze()  # Otherwise the garbage collector of each fork would write to all pages.
    stopped_s = time.monotonic()
    Path(SOCKET).unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(SOCKET)
        listener.listen()
        while True:
            connection, _ = listener.accept()
            parent = os.getpid()
            if os.fork():
                connection.close()
                continue
            MachineClock.suspended_s = time.monotonic() - stopped_s
            for number, handler in handlers.items():
                signal.signal(number, handler)
            listener.close()
            with connection:
                accepted.append(_become_cluster(loop, connection, parent))
            return


def _become_cluster(loop: ForkableLoop, connection: socket.socket, parent: int) -> ForkRequest:
    """Turn this process into a cluster of its own, report that, and return the request."""
    try:
        request = read_request(connection)
        prctl(PR_SET_PDEATHSIG, signal.SIGTERM if request.saves_data else signal.SIGKILL)
        if os.getppid() != parent:
            os._exit(0)
        old, new = Path.cwd(), Path(request.directory)
        _copy_files(old, new)
        os.chdir(new)
        move_files(old, new)
        loop.continue_in_child(connection)
        _write_records(loop, old, new)
        connection.sendall(msgspec.json.encode(ForkResponse()))
        return request
    except (OSError, ValueError) as error:
        log.error("cannot fork", exc_info=True)
        _fail(connection, str(error))


def _fail(connection: socket.socket, why: str) -> NoReturn:
    try:
        connection.sendall(msgspec.json.encode(ForkResponse(why)))
        sys.stderr.flush()
    finally:
        os._exit(1)


def _copy_files(old: Path, new: Path) -> None:
    new.mkdir(mode=0o700, parents=True)
    make_room(new)
    for name in (NODES, "pki"):
        copy_tree(old / name, new / name)


def _write_records(loop: ForkableLoop, old: Path, new: Path) -> None:
    """Write the files by which other programs find this cluster."""
    cluster, own = load(old), find(os.getpid())
    assert cluster and own
    served = {name: loop.addresses.get(("127.0.0.1", port)) for name, port in cluster.ports.items()}
    ports = {name: address[1] for name, address in served.items() if address}
    save(msgspec.structs.replace(cluster, name=new.name, ports=ports), new)
    state = State(supervisor=own, tasks=[TaskState(name=name, process=own) for name in ("store-0", *PARTS)])
    (new / STATE_FILE).write_bytes(msgspec.json.encode(state))
