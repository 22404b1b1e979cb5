"""A member in the program's own process."""

import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPConnection, IncompleteRead

import pytest

from minik8s.store.embedded import EmbeddedMember
from tests.helpers.ports import free_port


def test_embedded_member_keeps_its_data_between_runs(tmp_path):
    for version in (1, 2):
        with EmbeddedMember(tmp_path) as member, member.client() as client:
            client.put("key", "")
            assert client.get("key").version == version


@pytest.mark.long
def test_embedded_members_form_one_store():
    cluster = ",".join(f"{name}=http://127.0.0.1:{free_port()}" for name in "ab")
    with ExitStack() as stack, ThreadPoolExecutor(2) as pool:
        a, b = pool.map(stack.enter_context, [EmbeddedMember(name=name, initial_cluster=cluster) for name in "ab"])
        stack.enter_context(a.client()).put("key", "")
        assert stack.enter_context(b.client()).get("key")


FORKING_PROGRAM = """
import os, sys
from minik8s.store.embedded import EmbeddedMember

with EmbeddedMember() as member:
    if not (child := os.fork()):
        sys.exit()
    os.waitpid(child, 0)
    assert os.listdir(os.environ["TMPDIR"]), "the child has deleted the data"
reading, writing = os.pipe()
with EmbeddedMember("data"):
    if not os.fork():
        os.close(writing)
        os.read(reading, 1)  # until the parent ends
        os._exit(0)
with EmbeddedMember("data"):
    pass
"""


@pytest.mark.long
def test_forked_child_neither_deletes_the_data_of_a_member_nor_keeps_it_locked(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    subprocess.run([sys.executable, "-c", FORKING_PROGRAM], cwd=tmp_path, check=True, timeout=60)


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


def test_json_client_that_has_paused_in_a_large_response_is_disconnected_after_the_block():
    endpoint = f"127.0.0.1:{free_port()}"
    with closing(HTTPConnection(endpoint, timeout=20)) as connection:
        with EmbeddedMember(endpoint=endpoint) as member, member.client() as client:
            for number in range(15):
                client.put(str(number), bytes(1_000_000))
            connection.request("POST", "/v3/kv/range", '{"key": "AA==", "range_end": "AA=="}')
            unread = connection.getresponse()
        with pytest.raises(IncompleteRead):
            unread.read()
