"""Probes and hooks never reach another program of the machine at the address of their pod."""

import asyncio
import os
import select
import socket
from collections.abc import Iterator

import msgspec
import pytest

from minik8s.api.core_v1 import Container, LifecycleHandler, Probe
from minik8s.node.kubelet.probes.handlers import HandlerRunner, HandlerTargetContainer, HookError
from minik8s.node.kubelet.runtime.cri import CriClient

TARGET = HandlerTargetContainer(Container("c"), "c0", "127.78.1.9")


@pytest.fixture
def taken_port() -> Iterator[int]:
    with socket.create_server(("0.0.0.0", 0)) as other:
        yield other.getsockname()[1]
        assert not select.select([other], [], [], 0)[0], "the other program has got a connection"


@pytest.mark.parametrize("kind", ["httpGet", "tcpSocket", "grpc"])
def test_probe_fails_and_names_the_program(taken_port: int, kind: str) -> None:
    probe = msgspec.convert({kind: {"port": taken_port}}, Probe)
    answer = asyncio.run(HandlerRunner(CriClient("unix:///nonesuch")).run_probe(probe, TARGET))
    assert answer.result == "failure"
    assert f"process {os.getpid()} of this machine" in answer.text


def test_hook_fails_and_names_the_program(taken_port: int) -> None:
    hook = msgspec.convert({"httpGet": {"port": taken_port}}, LifecycleHandler)
    with pytest.raises(HookError, match=f"process {os.getpid()} of this machine"):
        asyncio.run(asyncio.wait_for(HandlerRunner(CriClient("unix:///nonesuch")).run_hook(hook, TARGET), 10))
