"""A container from CreateContainer to RemoveContainer: its state, program and log.

    created ──start──▶ running ──program ends──▶ exited ──remove──▶ removed
       └─────────────── start fails ───────────────▶┘

The task `run` monitors the running program, copies its output (container_output.py) and records its end. The program
does not depend on this task (engines/launch.py): after a restart, the server finds running containers and monitors them
again. Any error in the work for a container ends only that container, and is shown in its status.
"""

import asyncio
import contextlib
from collections.abc import Callable, Sequence

from msgspec.structs import replace

from minik8s.api.unobserved_exits import HOST_RESTARTED
from minik8s.kit.data.lightweight_event import LightweightAsyncEvent
from minik8s.kit.linux.tree_usage import DiskUsage
from minik8s.kit.process.error_text import describe_error
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.node.runtime.cdi import OciContainerEdits
from minik8s.node.runtime.container_output import ContainerOutputCopier
from minik8s.node.runtime.engines import exec_command, shim
from minik8s.node.runtime.engines.engine import (
    ContainerExit,
    Engine,
    EngineContainerSpec,
    ProgramStartError,
    RunningContainerProcess,
)
from minik8s.node.runtime.engines.exec_command import CommandResult, ExecSpec, RunningCommand
from minik8s.node.runtime.engines.pipes import PipeWriter
from minik8s.node.runtime.errors import CriCallError, failed_precondition, invalid_argument, operation_failed
from minik8s.node.runtime.logs import FULL_BYTES, LineSplitter, LogFile
from minik8s.node.runtime.pause_file import between_pauses, wait_until_resumed
from minik8s.node.runtime.state import ContainerRecord, RuntimeStateStore
from minik8s.wire.cri import api_pb2 as cri

log = get_logger(__name__)

KILLED = 137  # the exit code after SIGKILL
LOST = 255  # the exit code if the program's end was not observed, as after a reboot
PATH_PARTS_MAX = 128
_HAS_ZERO_BYTE = "contains nul byte (\\x00)"  # as runc says it
KILL_S = 10.0  # for the end of a program that is killed because it cannot be monitored
_KILL_AGAIN_S = 1
_PATH_CHARS_IN_ERROR = 100

STATES = {
    "created": cri.ContainerState.CONTAINER_CREATED,
    "running": cri.ContainerState.CONTAINER_RUNNING,
    "exited": cri.ContainerState.CONTAINER_EXITED,
}


class Container:
    """A container, with its running program. Calls `on_change(container, event)` when it starts and ends."""

    def __init__(
        self,
        record: ContainerRecord,
        sandbox_config: cri.PodSandboxConfig,
        *,
        runtime_handler: str = "",
        engine: Engine,
        state: RuntimeStateStore,
        clock: Clock,
        on_change: Callable[[Container, cri.ContainerEventType], None],
    ) -> None:
        self.record = record
        self.config = cri.ContainerConfig.FromString(record.config)
        self.home = state.container_directory(record.id)
        self.exited = LightweightAsyncEvent()
        self.outputs: dict[str, ContainerOutputCopier] = {}
        """The outputs of the running program: stdout and stderr; only stdout on a terminal."""
        self.written: tuple[int, DiskUsage] | None = None
        """The last measurement of the writable layer (stats.py): time in nanoseconds since the epoch, and size."""
        self._engine = engine
        self.bundle = EngineContainerSpec(
            id=record.id,
            home=self.home,
            config=self.config,
            sandbox_id=record.sandbox_id,
            sandbox=sandbox_config,
            runtime_handler=runtime_handler,
        )
        """The container as the engine sees it."""
        self._state = state
        self._clock = clock
        self._on_change = on_change
        full_bytes = self.config.annotations.get(FULL_BYTES, "")
        self._log = LogFile(record.log_path, int(full_bytes) if full_bytes.isdecimal() else 0)
        self._program: RunningContainerProcess | None = None
        self._starting = asyncio.Lock()
        """Held by `start`, so that `stop` waits for it and finds the program."""
        self.unenforced: Sequence[str] = ()  # fields of its securityContext; forgotten when the runtime restarts
        self.exits_at_start = False
        """Whether the engine knows that the container is never seen running."""
        self.has_stop_signal = False
        """Whether this runtime has sent the program a stop signal that it could notice."""
        self._is_removed = False
        self._is_record_unsaved = False
        if record.state == "exited":
            self.exited.set()

    def prepare(self, edits: OciContainerEdits | None = None, *, is_sandbox_privileged: bool = False) -> None:
        """Creates the container's files. Call it first, and once. `edits` are those of its devices.

        Raises CriCallError if it can never run, and OSError.
        """
        _check_paths(self.config)
        bundle = replace(self.bundle, edits=edits or OciContainerEdits(), is_sandbox_privileged=is_sandbox_privileged)
        try:
            prepared = self._engine.prepare_container(bundle)
        except OSError, CriCallError:
            raise
        except Exception as error:
            raise operation_failed(self._log_unexpected_error("prepare", error)) from error
        self.exits_at_start = prepared.exits_at_start
        self.unenforced = prepared.unenforced
        self.record.image_ref = prepared.image_ref
        self.record.image_id = prepared.image_id
        self.record.uid = prepared.uid
        self.record.groups = tuple(prepared.groups)
        self._state.save_container(self.record)

    async def delete_files(self) -> None:
        """Deletes the container's files. Call it last. The deletion completes even if this call is cancelled."""

        def delete() -> None:
            self._is_removed = True
            try:
                self._engine.discard_container(self.bundle)
            except OSError, CriCallError:
                raise
            except Exception as error:
                self._log_unexpected_error("discard", error)
            self._state.drop_container(self.record.id)

        await self._state.run_blocking(delete)

    async def start(self) -> None:
        """Starts the created container; `run` must follow. Raises CriCallError.

        After a ProgramStartError the container has exited.
        """
        async with between_pauses(self._state.root), self._starting:
            await self._start_program()

    async def _start_program(self) -> None:
        if self.record.state != "created":
            raise failed_precondition(f'container "{self.record.id}" is {self.record.state}, not created')
        try:
            await self._launch_program()
        except (ProgramStartError, asyncio.CancelledError) as error:
            self._log.close()
            start_error = error if isinstance(error, ProgramStartError) else ProgramStartError("context canceled")
            self._record_exit(
                ContainerExit(start_error.exit_code, self._clock.now_s(), start_error.message, reason="StartError")
            )
            raise
        self.record.state = "running"
        self.record.started_at_ns = round(self._clock.now_s() * 1e9)
        self._save_record()
        self._on_change(self, cri.ContainerEventType.CONTAINER_STARTED_EVENT)

    async def _launch_program(self) -> None:
        """Raises ProgramStartError, whatever has failed: a container that stays «created» would be created again."""
        _check_zero_bytes(self.config)
        try:
            self._log.reopen()
            self._set_up_output_copiers(await self._engine.start(self.bundle))
        except ProgramStartError:
            raise
        except (OSError, CriCallError) as error:
            raise ProgramStartError(str(error)) from error
        except Exception as error:
            raise ProgramStartError(self._log_unexpected_error("start", error)) from error

    def adopt(self) -> bool:
        """Restores a container of an earlier server. Returns True if it is running; then `run` must follow."""
        if self.record.state == "exited":
            return False
        if self.record.state == "created":
            if not (self.home / "pid").exists():
                return False
            # The server was killed after it started the program, but before it saved the record.
            self.record.state = "running"
            self.record.started_at_ns = self.record.created_at_ns
            self._save_record()
        program = None
        message = HOST_RESTARTED
        try:
            program = self._engine.adopt_program(self.bundle)
        except OSError as error:
            message = f"the container's files are damaged: {error}"
        except Exception as error:
            message = self._log_unexpected_error("take over", error)
        if program is None:
            self._record_exit(self._collect_exit() or ContainerExit(LOST, self._clock.now_s(), message))
            return False
        self._set_up_output_copiers(program)
        return True

    async def run(self) -> None:
        """Monitors the running program until its end is recorded. Cancelling this task does not affect the program."""
        assert self._program is not None, "run follows start or adopt"
        try:
            container_exit = await self._copy_output_until_exit(self._program)
        except Exception as error:
            message = self._log_unexpected_error("monitor", error)
            await self._kill_unmonitored_program(self._program)
            container_exit = ContainerExit(KILLED, self._clock.now_s(), message)
        finally:
            for output in self.outputs.values():
                output.close()
            self.outputs.clear()
            self._log.close()
            self._program.close()
        self._record_exit(container_exit)

    async def _copy_output_until_exit(self, program: RunningContainerProcess) -> ContainerExit:
        async with asyncio.TaskGroup() as group:
            copy_tasks = [group.create_task(output.run()) for output in self.outputs.values()]
            exit_code = await program.wait()
            container_exit = await self._state.run_blocking(self._collect_exit)
            for task in copy_tasks:
                task.cancel()
        for output in self.outputs.values():
            await output.copy_remaining()
        if container_exit:
            return container_exit
        if exit_code is None:
            return ContainerExit(KILLED, self._clock.now_s(), "the container's shim was killed")
        return ContainerExit(exit_code, self._clock.now_s())  # The disk had no room for the shim's file.

    async def _kill_unmonitored_program(self, program: RunningContainerProcess) -> None:
        """Ends a program whose output and end this task cannot follow, so that its status «exited» is true."""
        try:
            await self._state.run_blocking(self._engine.kill, self.bundle)
            async with asyncio.timeout(KILL_S):
                await program.wait()
        except Exception as error:
            self._log_unexpected_error("kill", error)
        await self._state.run_blocking(self._collect_exit)

    def _collect_exit(self) -> ContainerExit | None:
        try:
            return self._engine.collect_exit(self.bundle)
        except Exception as error:
            self._log_unexpected_error("clean up", error)
            return None

    async def stop(self, timeout_s: float) -> None:
        """Sends the stop signal, and after `timeout_s` SIGKILL to all processes. Returns after the end is recorded.

        A program without a handler for the signal gets this time too, as in other runtimes.
        """
        async with self._starting:
            if self.record.state != "running":
                return
        if timeout_s > 0:
            await self.send_stop_signal()
            await self.exits_within(timeout_s)
        # The program may start new processes while it is being killed, so repeat this until it has ended.
        while not self.exited.is_set():
            await self._state.run_blocking(self._engine.kill, self.bundle)
            await self.exits_within(_KILL_AGAIN_S)

    async def send_stop_signal(self) -> bool:
        """Sends the stop signal if the program runs. Returns whether it may end because of that.

        A program gets it only once, as many quit without saving at the second one.
        """
        async with self._starting:
            if self.record.state != "running":
                return False
            self.has_stop_signal = self.has_stop_signal or self._engine.terminate(self.bundle)
            return self.has_stop_signal

    async def exits_within(self, timeout_s: float) -> bool:
        """Waits until the program's end is recorded. Returns False if the time is over first."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await self.exited.wait()
        return self.exited.is_set()

    async def exec_sync(self, argv: Sequence[str], timeout_s: float) -> CommandResult:
        """Runs a command in the container to its end. Raises CriCallError."""
        await self.wait_while_paused()
        return await exec_command.run_to_completion(self._exec_spec(argv, has_terminal=False), timeout_s)

    async def wait_while_paused(self) -> None:
        """Waits while a backup copies the container's volumes, to which a new command could write."""
        await wait_until_resumed(self._state.root, self.record.id)

    def start_exec(
        self, argv: Sequence[str], *, has_stdin: bool, has_terminal: bool, size: bytes = b""
    ) -> RunningCommand:
        """Starts a command in the container. Raises CriCallError."""
        spec = self._exec_spec(argv, has_terminal=has_terminal)
        if has_terminal:
            return exec_command.start_on_terminal(spec, size)
        return exec_command.start(spec, has_stdin=has_stdin)

    def update_resources(self, resources: cri.LinuxContainerResources) -> None:
        """Changes the given resource limits. May block for a while. Raises CriCallError."""
        self._engine.update_resources(self.bundle, resources)
        current = self.config.linux.resources
        if resources.hugepage_limits:  # MergeFrom would append to the list.
            del current.hugepage_limits[:]
        current.MergeFrom(resources)
        self.record.config = self.config.SerializeToString()
        self._save_record()

    def open_stdin(self) -> PipeWriter | None:
        """Opens the program's input, which can have several writers. Returns None if it has no input."""
        try:
            return PipeWriter(shim.open_writer(self.home, "in"))
        except OSError:
            return None

    def close_stdin(self) -> None:
        """Ends the program's input after all files of `open_stdin` are closed. Has no effect on a terminal."""
        shim.write_control_fifo(self.home, "eof", b"\n")

    def resize_terminal(self, size: bytes) -> None:
        """Sets the size of the program's terminal, in the format of `terminal.pack_window_size`."""
        shim.write_control_fifo(self.home, "size", size)

    def reopen_log(self) -> None:
        """Continues with a new log file after the old one was renamed (log rotation). Raises CriCallError."""
        if self.record.state != "running":
            raise failed_precondition(f'container "{self.record.id}" is not running')
        try:
            self._log.reopen()
        except OSError as error:
            raise CriCallError("UNKNOWN", f"cannot reopen {self.record.log_path}: {error.strerror}") from error

    def status(self) -> cri.ContainerStatus:
        """Returns the container as in the response to ContainerStatus."""
        if self._is_record_unsaved:
            self._save_record()
        record = self.record
        config = self.config
        return cri.ContainerStatus(
            id=record.id,
            metadata=config.metadata,
            state=STATES[record.state],
            created_at=record.created_at_ns,
            started_at=record.started_at_ns,
            finished_at=record.finished_at_ns,
            exit_code=record.exit_code,
            image=config.image,
            image_ref=record.image_ref,
            image_id=record.image_id or record.image_ref,
            reason=record.reason,
            message=record.message,
            labels=config.labels,
            annotations=config.annotations,
            mounts=config.mounts,
            log_path=record.log_path,
            resources=cri.ContainerResources(linux=config.linux.resources),
            user=_container_user(record),
        )

    def to_cri_container(self) -> cri.Container:
        """Returns the container as in the response to ListContainers."""
        return cri.Container(
            id=self.record.id,
            pod_sandbox_id=self.record.sandbox_id,
            metadata=self.config.metadata,
            image=self.config.image,
            image_ref=self.record.image_ref,
            image_id=self.record.image_id or self.record.image_ref,
            state=STATES[self.record.state],
            created_at=self.record.created_at_ns,
            labels=self.config.labels,
            annotations=self.config.annotations,
        )

    def _exec_spec(self, argv: Sequence[str], *, has_terminal: bool) -> ExecSpec:
        if self.record.state != "running":
            raise failed_precondition(f'container "{self.record.id}" is not running')
        if not argv:
            raise invalid_argument("no command to execute")
        if any("\0" in word for word in argv):
            raise invalid_argument(f"the command {_HAS_ZERO_BYTE}")
        return self._engine.exec_spec(self.bundle, argv, has_terminal=has_terminal)

    def _record_exit(self, container_exit: ContainerExit) -> None:
        record = self.record
        record.state = "exited"
        record.exit_code = container_exit.code
        record.reason = container_exit.reason or ("Completed" if container_exit.code == 0 else "Error")
        record.message = container_exit.message
        # The end time is a file time, which may differ slightly; it must not be before the start.
        record.finished_at_ns = max(round(container_exit.at_s * 1e9), record.started_at_ns)
        self._save_record()
        self.close_stdin()  # ends the subshell that keeps the input open
        self.exited.set()
        self._on_change(self, cri.ContainerEventType.CONTAINER_STOPPED_EVENT)

    def _save_record(self) -> None:
        """Saves the record.

        If the disk is full, containers continue to run, and the next request for the status tries again.
        """
        if self._is_removed:
            return  # otherwise it would reappear after a restart
        try:
            self._state.save_container(self.record)
        except OSError as error:
            if not self._is_record_unsaved:
                log.warning("container record not saved", container=self.record.id, error=error.strerror)
            self._is_record_unsaved = True
        else:
            self._is_record_unsaved = False

    def _log_unexpected_error(self, verb: str, error: Exception) -> str:
        """Logs the traceback of the exception that is being handled, and returns a message for the status."""
        log.error("unexpected error of a container", container=self.record.id, step=verb, exc_info=True)
        return f"failed to {verb} the container: {describe_error(error)}"

    def _set_up_output_copiers(self, program: RunningContainerProcess) -> None:
        self._program = program
        for name, stream in program.outputs.items():
            self.outputs[name] = ContainerOutputCopier(stream, LineSplitter(name), self._log, self._clock)


def _check_paths(config: cri.ContainerConfig) -> None:
    """Raises CriCallError for a path that cannot exist, or that would keep the runtime busy for seconds."""
    paths = [("working directory", config.working_dir)]
    for mount in config.mounts:
        paths += [("mount path", mount.container_path), ("source of a mount", mount.host_path)]
    for description, path in paths:
        if "\0" in path:
            raise invalid_argument(f"the {description} {_HAS_ZERO_BYTE}")
        if path.count("/") > PATH_PARTS_MAX:
            beginning = path[:_PATH_CHARS_IN_ERROR]
            raise invalid_argument(f'the {description} "{beginning}…" has more than {PATH_PARTS_MAX} parts')


def _check_zero_bytes(config: cri.ContainerConfig) -> None:
    """Raises ProgramStartError for what the kernel cannot pass to a program. Values may be secret, and are left out."""
    for variable in config.envs:
        if b"\0" in variable.value:
            raise ProgramStartError(f'invalid environment variable "{variable.key}": {_HAS_ZERO_BYTE}')
    if any("\0" in word for word in (*config.command, *config.args)):
        raise ProgramStartError(f"invalid command or argument: {_HAS_ZERO_BYTE}")


def _container_user(record: ContainerRecord) -> cri.ContainerUser | None:
    if not record.groups:  # The user is not known.
        return None
    primary_group = record.groups[0]
    linux = cri.LinuxContainerUser(uid=record.uid, gid=primary_group, supplemental_groups=record.groups)
    return cri.ContainerUser(linux=linux)
