"""A member in the program's own process."""

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from minik8s.store.embedded import EmbeddedMember
from tests.ports import free_port


def test_embedded_member_keeps_its_data_between_runs(tmp_path):
    for version in (1, 2):
        with EmbeddedMember(tmp_path) as member, member.client() as client:
            client.put("key", "")
            assert client.get("key").version == version


@pytest.mark.slow
def test_embedded_members_form_one_store():
    cluster = ",".join(f"{name}=http://127.0.0.1:{free_port()}" for name in "ab")
    with ExitStack() as stack, ThreadPoolExecutor(2) as pool:
        a, b = pool.map(stack.enter_context, [EmbeddedMember(name=name, initial_cluster=cluster) for name in "ab"])
        stack.enter_context(a.client()).put("key", "")
        assert stack.enter_context(b.client()).get("key")


def test_member_that_cannot_start_says_why():
    with socket.create_server(("127.0.0.1", 0)) as used:
        member = EmbeddedMember(endpoint=f"127.0.0.1:{used.getsockname()[1]}")
        with pytest.raises(OSError, match=r"another process using it\? Choose another endpoint$"), member:
            pass
    cluster = ",".join(f"{name}=http://127.0.0.1:{free_port()}" for name in "ab")
    with (
        pytest.raises(TimeoutError, match="no leader"),
        EmbeddedMember(name="a", initial_cluster=cluster, start_timeout_s=0),
    ):
        pass
