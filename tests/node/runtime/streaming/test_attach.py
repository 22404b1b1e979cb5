"""Attach through CRI's URL: containers with input, with a terminal, and what outlives the runtime."""

import asyncio
import re

import pytest

from minik8s.node.kubelet.runtime.cri import StreamOptions
from tests.node.runtime.streaming.client import remote_command

pytestmark = pytest.mark.long

BOTH = StreamOptions(stdin=True)
ON_TERMINAL = StreamOptions(stdin=True, stderr=False, tty=True)


def test_stdin_once_ends_the_program_and_all_output_is_streamed_and_logged(shared):
    """`kubectl run -i --rm … -- sort`."""

    async def scenario(runtime, container):
        url = await runtime.client.attach_url(container, BOTH)
        async with remote_command(url, "stdin", "stdout", "stderr") as attached:
            await attached.type(b"b\na\n")
            assert await attached.read() == b"a\nb\n"
            assert (await attached.status())["status"] == "Success"
        pod = f"p{shared.count}"
        assert (await runtime.ended(f"uid-{pod}", container)).exit_code == 0
        assert runtime.log_text(pod) == "stdout F a\nstdout F b\n"

    shared.run(scenario, "sort", stdin=True, stdin_once=True)


def test_container_stdin_stays_open_for_successive_attach_clients(shared):
    async def scenario(runtime, container):
        for text in (b"one\n", b"two\n"):
            url = await runtime.client.attach_url(container, BOTH)
            async with remote_command(url, "stdin", "stdout", "stderr") as attached:
                await attached.type(text, is_all=False)
                assert await attached.read_until(b"\n") == text

    shared.run(scenario, "cat", stdin=True)


def test_file_is_piped_through_a_container(shared):
    async def scenario(runtime, container):
        url = await runtime.client.attach_url(container, BOTH)
        async with remote_command(url, "stdin", "stdout", "stderr") as attached, asyncio.TaskGroup() as group:
            sent = b"0123456789abcde\n" * (4 << 16)
            group.create_task(attached.type(sent))
            assert await attached.read() == sent

    shared.run(scenario, "cat", stdin=True, stdin_once=True)


def test_several_clients_get_the_same_output(shared):
    async def scenario(runtime, container):
        listening = StreamOptions()
        urls = [await runtime.client.attach_url(container, asked) for asked in (BOTH, listening)]
        async with (
            remote_command(urls[0], "stdin", "stdout", "stderr") as typist,
            remote_command(urls[1], "stdout", "stderr") as listener,
        ):
            await typist.type(b"hear\n", is_all=False)
            assert await typist.read_until(b"\n") == await listener.read_until(b"\n") == b"hear\n"

    shared.run(scenario, "cat", stdin=True)


def test_attach_works_with_a_terminal(shared):
    async def scenario(runtime, container):
        url = await runtime.client.attach_url(container, ON_TERMINAL)
        async with remote_command(url, "stdin", "stdout", "resize") as attached:
            await attached.resize(columns=100, rows=30)
            await attached.type(
                b"until [ \"$(stty size)\" = '30 100' ]; do :; done; tty; echo $TERM; exit 7\n", is_all=False
            )
            text = await attached.read()
            assert re.search(rb"/dev/console\r\nxterm\r\n", text), text
            assert (await attached.status())["status"] == "Success"

    shared.run(scenario, "sh", stdin=True, tty=True)


def test_a_container_that_has_ended_cannot_be_attached_to(shared):
    async def scenario(runtime, container):
        url = await runtime.client.attach_url(container, StreamOptions())
        await runtime.client.stop_container(container, 0)
        async with remote_command(url, "stdout", "stderr") as attached:
            assert "is not running" in (await attached.status())["message"]

    shared.run(scenario)


@pytest.mark.parametrize("has_terminal", [False, True], ids=["pipes", "terminal"])
def test_attach_stdin_and_tty_work_after_a_runtime_restart(shared, has_terminal):
    streams = ("stdin", "stdout", "resize") if has_terminal else ("stdin", "stdout", "stderr")

    async def scenario(runtime, sandbox, sandbox_id):
        container = await runtime.launch(sandbox_id, sandbox, "m", "cat", stdin=True, stdin_once=True, tty=has_terminal)
        await runtime.kill()
        await runtime.start()
        url = await runtime.client.attach_url(container, ON_TERMINAL if has_terminal else BOTH)
        async with remote_command(url, *streams) as attached:
            await attached.type(b"still there\n\x04" if has_terminal else b"still there\n", is_all=not has_terminal)
            assert (await attached.read()).replace(b"\r", b"").endswith(b"still there\n")
        assert (await runtime.ended("uid-web", container)).exit_code == 0

    shared.play(scenario)
