"""Exec through CRI's URL, with real programs: streams, exit codes, terminals, clients that leave."""

import asyncio
import contextlib
import hashlib
import os
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from minik8s.kit.net import upgrade
from minik8s.kit.net.upgrade import UpgradeRefused
from minik8s.kit.spdy.stream import StreamReset
from minik8s.node.kubelet.runtime.cri import CriError, StreamOptions
from minik8s.node.runtime.engines import exec_command
from minik8s.node.runtime.engines.exec_command import ExecSpec
from minik8s.node.runtime.engines.terminal import pack_window_size
from minik8s.node.runtime.streaming import exec as exec_session
from minik8s.node.runtime.streaming.exec import TerminalResizer
from tests.helpers.waiting import until
from tests.node.runtime.process import files_of, host_pid, is_alive
from tests.node.runtime.streaming.client import connected, remote_command

pytestmark = pytest.mark.long

ON_TERMINAL = StreamOptions(stdin=True, stderr=False, tty=True)


def root(runtime, container: str) -> Path:
    return files_of(runtime.home / "root/containers" / container)


def test_exec_inherits_the_container_env_and_working_directory(shared):
    async def scenario(runtime, container):
        url = await runtime.client.exec_url(
            container, ["sh", "-c", "echo $COLOUR; pwd; echo oops >&2"], StreamOptions()
        )
        async with remote_command(url, "stdout", "stderr") as command:
            assert await command.read() == b"green\n/usr\n"
            assert await command.read("stderr") == b"oops\n"
            assert await command.exit_code() == 0

    shared.run(scenario, env={"COLOUR": "green"}, working_dir="/usr")


@pytest.mark.parametrize(("script", "code"), [("exit 3", 3), ("kill -9 $$", 137), ("true", 0)])
def test_exit_code_is_reported(shared, script, code):
    async def scenario(runtime, container):
        url = await runtime.client.exec_url(container, ["sh", "-c", script], StreamOptions())
        async with remote_command(url, "stdout", "stderr") as command:
            assert await command.exit_code() == code

    shared.run(scenario)


def test_missing_command_is_reported(shared):
    async def scenario(runtime, container):
        url = await runtime.client.exec_url(container, ["nonesuch"], StreamOptions())
        async with remote_command(url, "stdout", "stderr") as command:
            status = await command.status()
            assert (status["status"], status["reason"]) == ("Failure", "InternalError")
            assert status["message"].endswith("error executing command in container: failed to exec in container")
            assert b'exec: "nonesuch": executable file not found in $PATH' in await command.read("stderr")

    shared.run(scenario)


def test_old_protocol_clients_get_failures_as_text(shared):
    async def scenario(runtime, container):
        url = await runtime.client.exec_url(container, ["sh", "-c", "exit 3"], StreamOptions())
        async with remote_command(url, "stdout", "stderr", protocol="v2.channel.k8s.io") as command:
            assert await command.read("error") == b"command terminated with non-zero exit code: exit status 3"

    shared.run(scenario)


def test_exec_streams_20_mb_through_stdin_and_stdout_unchanged(shared):
    """What `kubectl cp` needs: binary-safe, and an exact end of input."""

    async def scenario(runtime, container):
        url = await runtime.client.exec_url(container, ["cat"], StreamOptions(stdin=True))
        sent = os.urandom(20 << 20)
        async with remote_command(url, "stdin", "stdout", "stderr") as command, asyncio.TaskGroup() as group:
            group.create_task(command.type(sent))
            assert hashlib.sha256(await command.read()).digest() == hashlib.sha256(sent).digest()
            assert await command.exit_code() == 0

    shared.run(scenario)


def test_exec_finishes_although_the_command_leaves_stdin_unread(shared):
    async def scenario(runtime, container):
        url = await runtime.client.exec_url(container, ["head", "-c", "3"], StreamOptions(stdin=True))
        async with remote_command(url, "stdin", "stdout", "stderr") as command:
            await command.type(b"abcdef" * 100, is_all=False)
            assert await command.read() == b"abc"
            assert await command.exit_code() == 0

    shared.run(scenario)


def test_exec_tty_handles_resize_and_ctrl_c(shared):
    async def scenario(runtime, container):
        script = (
            "trap 'stty size' WINCH; trap 'exit 5' INT; "
            "until [ \"$(stty size)\" = '30 100' ]; do sleep 0.01; done; echo up; while :; do sleep 0.01; done"
        )
        url = await runtime.client.exec_url(container, ["sh", "-c", script], ON_TERMINAL)
        async with remote_command(url, "stdin", "stdout", "resize") as command:
            await command.resize(columns=100, rows=30)
            await command.read_until(b"up\r\n")
            await command.resize(columns=120, rows=40)
            await command.read_until(b"40 120\r\n")
            await command.type(b"\x03", is_all=False)
            assert await command.exit_code() == 5

    shared.run(scenario)


def test_terminal_of_exec_has_a_name_in_the_container(shared):
    async def scenario(runtime, container):
        url = await runtime.client.exec_url(container, ["sh", "-c", 'echo reopened >"$(tty)"'], ON_TERMINAL)
        async with remote_command(url, "stdin", "stdout", "resize") as command:
            assert await command.read() == b"reopened\r\n"

    shared.run(scenario)


def test_exec_shell_with_a_tty_exits_when_the_client_disconnects(shared):
    async def scenario(runtime, container):
        url = await runtime.client.exec_url(container, ["sh", "-c", "echo $$; exec sh"], ON_TERMINAL)
        async with remote_command(url, "stdin", "stdout", "resize") as command:
            pid = host_pid(
                runtime.home / "root/containers" / container, int((await command.read_until(b"\r\n")).split()[0])
            )

        async def is_gone() -> bool:
            return not is_alive(pid)

        await until(is_gone)

    shared.run(scenario)


def test_exec_without_a_tty_keeps_running_after_the_client_disconnects(shared):
    async def scenario(runtime, container):
        script = "echo up; cat; sleep 0.2; touch done"
        url = await runtime.client.exec_url(container, ["sh", "-c", script], StreamOptions(stdin=True))
        async with remote_command(url, "stdin", "stdout", "stderr") as command:
            await command.read_until(b"up\n")

        async def is_done() -> bool:
            return (root(runtime, container) / "done").exists()

        await until(is_done)

    shared.run(scenario)


def test_command_gets_a_broken_pipe_when_its_client_stops_reading(shared):
    async def scenario(runtime, container):
        url = await runtime.client.exec_url(container, ["sh", "-c", "yes; echo $? >&2"], StreamOptions())
        async with remote_command(url, "stdout", "stderr") as command:
            await command.stdout.read()
            await command.stdout.reset()
            assert await command.read("stderr") == b"141\n"  # SIGPIPE

    shared.run(scenario)


def test_exec_process_is_killed_when_the_container_stops(shared):
    async def scenario(runtime, container):
        url = await runtime.client.exec_url(container, ["sh", "-c", "echo up; sleep 1000"], StreamOptions())
        async with remote_command(url, "stdout", "stderr") as command:
            await command.read_until(b"up\n")
            await runtime.client.stop_container(container, 0)
            assert await command.exit_code() == 137

    shared.run(scenario)


def test_streaming_url_is_valid_once(shared):
    async def scenario(runtime, container):
        url = await runtime.client.exec_url(container, ["true"], StreamOptions())
        async with remote_command(url, "stdout", "stderr") as command:
            assert await command.exit_code() == 0
        with pytest.raises(UpgradeRefused, match="404 page not found"):
            async with connected(url, "v4.channel.k8s.io"):
                pass

    shared.run(scenario)


def test_unsupported_protocol_version_gets_the_supported_list(shared):
    async def scenario(runtime, container):
        url = await runtime.client.exec_url(container, ["true"], StreamOptions())
        with pytest.raises(UpgradeRefused, match=r"client supports \[v9\], server accepts \[v5.channel.k8s.io v4"):
            async with connected(url, "v9"):
                pass

    shared.run(scenario)


@pytest.mark.parametrize("said", [b"GET / HTTP/1.1\r\n\r\n", b"\x80\x03\x00\x01\x00\xff\xff\xff", b""])
def test_protocol_violation_disconnects_only_the_offending_client(shared, said):
    async def scenario(runtime, container):
        urls = [await runtime.client.exec_url(container, ["true"], StreamOptions()) for _ in range(2)]
        parts = urlsplit(urls[0])
        link = await upgrade.request_upgrade(parts.hostname, parts.port, parts.path, protocol="SPDY/3.1")
        await link.write(said)
        if said:
            while await link.read():
                pass
        await link.close()
        async with remote_command(urls[1], "stdout", "stderr") as command:
            assert await command.exit_code() == 0

    shared.run(scenario)


def test_runtime_kill_resets_exec_streams_and_exec_works_after_restart(shared):
    async def scenario(runtime, sandbox, sandbox_id):
        container = await runtime.launch(sandbox_id, sandbox, "m", "sleep", "1000")
        url = await runtime.client.exec_url(container, ["sh", "-c", "echo up; sleep 1000"], StreamOptions())
        async with remote_command(url, "stdout", "stderr") as command:
            await command.read_until(b"up\n")
            await runtime.kill()
            with pytest.raises(StreamReset):
                await command.read()
        await runtime.start()
        url = await runtime.client.exec_url(container, ["echo", "again"], StreamOptions())
        async with remote_command(url, "stdout", "stderr") as command:
            assert await command.read() == b"again\n"

    shared.play(scenario)


@pytest.mark.parametrize(
    ("streams", "message"),
    [
        (StreamOptions(tty=True), "tty and stderr cannot both be true"),
        (StreamOptions(stdout=False, stderr=False), "one of stdin, stdout, or stderr must be set"),
    ],
)
def test_invalid_stream_combinations_are_rejected(shared, streams, message):
    async def scenario(runtime, container):
        with pytest.raises(CriError, match=message):
            await runtime.client.exec_url(container, ["true"], streams)

    shared.run(scenario)


class Resizes:
    """What a client says, as a stream."""

    def __init__(self) -> None:
        self._said: asyncio.Queue[bytes] = asyncio.Queue()

    def say(self, columns: int, rows: int) -> None:
        self._said.put_nowait(b'{"Width":%d,"Height":%d}' % (columns, rows))

    async def read(self) -> bytes:
        return await self._said.get()


class Resized:
    """A command, for the sizes that its terminal is given."""

    def __init__(self) -> None:
        self.sizes: asyncio.Queue[bytes] = asyncio.Queue()

    def resize_terminal(self, size: bytes) -> None:
        self.sizes.put_nowait(size)


@pytest.mark.parametrize("is_late", [False, True])
def test_terminal_size_is_set_at_the_start_or_later(is_late, monkeypatch):
    monkeypatch.setattr(exec_session, "FIRST_SIZE_S", 0 if is_late else 30)
    asyncio.run(_say(is_late=is_late))


async def _say(*, is_late: bool) -> None:
    resizes, resized = Resizes(), Resized()
    if not is_late:
        resizes.say(100, 30)
    with contextlib.closing(TerminalResizer(resizes)) as client:
        assert await client.initial_size() == (b"" if is_late else pack_window_size(rows=30, columns=100))
        following = asyncio.create_task(client.forward_resizes(resized))
        if not is_late:
            assert await resized.sizes.get() == pack_window_size(rows=30, columns=100)
        resizes.say(120, 40)
        assert await resized.sizes.get() == pack_window_size(rows=40, columns=120)
        following.cancel()


def test_exec_tty_size_is_set_before_the_command_starts():
    asyncio.run(_look())


async def _look() -> None:
    task = ExecSpec(argv=["/bin/stty", "size"], cwd=Path("/"), env={})
    started = exec_command.start_on_terminal(task, pack_window_size(rows=30, columns=100))
    try:
        assert await started.stdout.read() == b"30 100\r\n"
        assert await started.wait() == 0
    finally:
        started.close()
