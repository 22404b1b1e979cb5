"""Starting programs under the shim."""

import asyncio
import os
import signal
import subprocess
from pathlib import Path

import pytest

from minik8s.node.runtime.engines import exact_environment, shim
from minik8s.node.runtime.engines.engine import ProgramStartError
from minik8s.node.runtime.engines.exec_command import ExecSpec
from minik8s.node.runtime.engines.launch import find_running_program, launch
from minik8s.node.runtime.engines.process_records import read_process_identity
from tests.helpers.waiting import until


@pytest.mark.parametrize("has_terminal", [False, True])
def test_cancelled_container_start_leaves_no_process(tmp_path, monkeypatch, has_terminal):
    async def main() -> None:
        shim.make_pipes(tmp_path, has_stdin=False, has_terminal=has_terminal)
        # The program waits to begin until somebody writes here.
        os.mkfifo(tmp_path / "gate")
        monkeypatch.setattr(shim, "_CHILD", shim._CHILD.replace("cd --", 'read -r _ <"$dir/gate"; cd --'))
        task = ExecSpec(["/bin/sleep", "1000"], tmp_path, {})
        starting = asyncio.create_task(launch(tmp_path, task, has_terminal=has_terminal))
        child = await until(lambda: read_process_identity(tmp_path / "pid"))
        owner = read_process_identity(tmp_path / "shim")
        assert owner and owner.is_alive()
        starting.cancel()
        await asyncio.wait([starting])
        with os.fdopen(os.open(tmp_path / "gate", os.O_RDWR), "w") as gate:
            gate.write("\n")
            gate.flush()
            async with asyncio.timeout(120):
                await until(lambda: not (owner.is_alive() or child.is_alive()))

    asyncio.run(main())


VARIABLES = {
    "PASSWORD": "marked-3f9a1c",
    "a.b-c d": "two\nlines, 'quotes' \"too\" \\_ \\c #",
    "-u": "${PASSWORD} $(id)",
    "V0": "",
    "IFS": "=\udcff=",
}


def test_program_gets_exactly_its_variables_and_no_command_line_shows_them(tmp_path):
    async def main() -> None:
        shim.make_pipes(tmp_path, has_stdin=False, has_terminal=False)
        running = await launch(tmp_path, ExecSpec(["/bin/sleep", "1000"], tmp_path, VARIABLES), has_terminal=False)
        program = read_process_identity(tmp_path / "pid")
        assert program and running.owner
        try:
            own = Path(f"/proc/{program.pid}")
            await until(lambda: (own / "cmdline").read_bytes().startswith(b"/bin/sleep"))
            assert _parse_environment((own / "environ").read_bytes()) == VARIABLES
            assert b"marked" not in Path(f"/proc/{running.owner.pid}/cmdline").read_bytes()
        finally:
            os.kill(program.pid, signal.SIGKILL)
            await running.wait()
            running.close()

    asyncio.run(main())


@pytest.mark.parametrize("env_program", ["/usr/bin/env", "/bin/false"], ids=["with env -S", "without"])
def test_program_gets_its_exact_environment_with_or_without_env_split_string(env_program):
    line = [*exact_environment.unpacking_prefix(env_program, len(VARIABLES)), "/bin/cat", "/proc/self/environ"]
    assert "marked" not in " ".join(line)
    done = subprocess.run(line, env=exact_environment.carrier_variables(VARIABLES), capture_output=True, check=True)
    assert _parse_environment(done.stdout) == VARIABLES


@pytest.mark.parametrize(
    ("script", "is_used"),
    [
        pytest.param('[ "$1" != -S ] && exec /usr/bin/env "$@"', True, id="takes only an attached string"),
        pytest.param('/usr/bin/env "$@"; kill -PIPE $$', False, id="starts a child"),
        pytest.param("trap '' PIPE; exec /usr/bin/env \"$@\"", False, id="leaves SIGPIPE ignored"),
    ],
)
def test_env_program_is_used_only_if_it_execs_without_changing_signal_handling(tmp_path, script, is_used):
    env_program = tmp_path / "env"
    env_program.write_text(f"#!/bin/sh\n{script}\n")
    env_program.chmod(0o755)
    program, *_ = exact_environment.unpacking_prefix(str(env_program), 1)
    assert (program == str(env_program)) == is_used


def _parse_environment(environ: bytes) -> dict[str, str]:
    return dict(pair.split("=", 1) for pair in os.fsdecode(environ).split("\0")[:-1])


def test_output_of_a_short_program_survives_a_server_that_is_killed_before_it_reads(tmp_path):
    async def main() -> None:
        shim.make_pipes(tmp_path, has_stdin=False, has_terminal=False)
        first = await launch(
            tmp_path, ExecSpec(["/bin/sh", "-c", "echo last; exit 3"], tmp_path, {}), has_terminal=False
        )
        assert first.owner
        # The shim has ended, or it waits for a server to open a FIFO.
        waits_in = Path(f"/proc/{first.owner.pid}/stat")
        await until(lambda: (tmp_path / "exit").exists() and waits_in.read_text().rpartition(") ")[2][0] in "SZ")
        first.close()
        second = find_running_program(tmp_path, has_terminal=False)
        assert second
        assert await second.outputs["stdout"].read() == b"last\n"
        assert await second.wait() == 3
        second.close()

    asyncio.run(main())


def test_program_that_cannot_enter_its_directory_is_a_start_error(tmp_path):
    async def main() -> None:
        shim.make_pipes(tmp_path, has_stdin=False, has_terminal=False)
        with pytest.raises(ProgramStartError, match="missing"):
            await launch(tmp_path, ExecSpec(["/bin/true"], tmp_path / "missing", {}), has_terminal=False)

    asyncio.run(main())


@pytest.mark.parametrize("has_terminal", [False, True])
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_signalled_shim_records_the_end_of_its_program_and_then_ends(tmp_path, number, has_terminal):
    async def main() -> None:
        shim.make_pipes(tmp_path, has_stdin=False, has_terminal=has_terminal)
        os.mkfifo(tmp_path / "gate")
        task = ExecSpec(["/bin/sh", "-c", "read -r _ <gate; exit 3"], tmp_path, {})
        running = await launch(tmp_path, task, has_terminal=has_terminal)
        os.kill(running.owner.pid, number)
        (tmp_path / "gate").write_text("\n")
        await until(lambda: not running.owner.is_alive())
        await running.wait()
        running.close()
        assert (tmp_path / "exit").read_text() == "3\n"

    asyncio.run(main())


def test_processes_of_an_earlier_boot_are_not_mistaken_for_running_ones(tmp_path):
    async def main() -> None:
        shim.make_pipes(tmp_path, has_stdin=False, has_terminal=False)
        running = await launch(tmp_path, ExecSpec(["/bin/true"], tmp_path, {}), has_terminal=False)
        await running.wait()
        running.close()

    asyncio.run(main())
    boot_id = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    for record in (tmp_path / "shim", tmp_path / "pid"):
        assert read_process_identity(record)
        record.write_text(record.read_text().replace(boot_id, "earlier"))
        assert read_process_identity(record) is None
