"""A user's tests, for `test_isolation`. Its mock is the user's cluster and store, and records the paths of requests."""

import asyncio
import contextlib
import os
import socket
import urllib.request

import grpc
import kr8s
import lightkube
import pytest
import uvloop
from kubernetes import client, config
from lightkube.resources.core_v1 import ConfigMap

from minik8s.store.client import AsyncStoreClient, StoreClient

URL = os.environ["MOCK_URL"]
PORT = int(URL.rpartition(":")[2])
config.load_kube_config()
official = client.CoreV1Api()
official.read_namespaced_config_map("at-import", "default")  # Its connection stays in the pool.
light = lightkube.Client()
crates = kr8s.api()
store = StoreClient()
# A used client pings in the background. In a second test, the refusal of such a ping could come during the teardown.
other_store = StoreClient()
async_store = AsyncStoreClient()
channel = grpc.insecure_channel(os.environ["ETCDCTL_ENDPOINTS"])


def get(name):
    urllib.request.urlopen(f"{URL}/{name}").close()


def swallow():
    with contextlib.suppress(Exception):
        get("forbidden")


async def connect():
    await asyncio.open_connection("127.0.0.1", PORT)


def through_proxy():
    with socket.socket() as proxy:  # It needs no connection, as nothing may be sent.
        proxy.sendall(f"CONNECT localhost:{PORT} HTTP/1.1\r\n\r\n".encode())


ESCAPES = {
    "official": lambda: official.delete_namespaced_config_map("forbidden", "default"),
    "lightkube": lambda: light.delete(ConfigMap, "forbidden"),
    "kr8s": lambda: list(crates.get("configmaps", "forbidden")),
    "store": lambda: store.delete("forbidden"),
    "async-store": lambda: asyncio.run(async_store.delete("forbidden")),
    "grpc": lambda: channel.unary_unary("/forbidden")(b"", timeout=10),
    "uvloop": lambda: uvloop.run(connect()),
    "name": lambda: socket.create_connection(("localhost", PORT)),
    "pod": lambda: socket.create_connection(("127.0.0.1", int(POD_PORT))),
    "proxy": through_proxy,
    "swallowed": swallow,
}
POD_PORT = os.environ["KUBERNETES_SERVICE_PORT"]


@pytest.fixture(scope="session")
def earlier():
    get("forbidden")


@pytest.fixture(scope="session")
def of_other_tests():
    yield
    get("cleanup")


def test_earlier_fixture(earlier, minik8s):
    pass


@pytest.mark.parametrize("how", ESCAPES)
def test_escape(minik8s, how):
    ESCAPES[how]()


def test_escape_with_a_store(minik8s_store):
    other_store.delete("forbidden")


def test_without_our_fixtures(of_other_tests):
    assert {"KUBERNETES_SERVICE_HOST", "ETCDCTL_ENDPOINTS"} <= os.environ.keys()
    official.read_namespaced_config_map("on-purpose", "default")


def test_in_its_cluster(minik8s, namespace):
    assert not {"KUBERNETES_SERVICE_HOST", "ETCDCTL_ENDPOINTS"} & os.environ.keys()
    assert client.CoreV1Api(config.new_client_from_config()).read_namespace(namespace)
    minik8s.kubectl("run", "a", "--image=any", "--annotations=fake.minik8s.io/exitcode=1", "-n", namespace)
    minik8s.wait("pod/a", "Ready", namespace=namespace)
    while "IgnoredAnnotation" not in minik8s.kubectl("get", "events", "-n", namespace):
        pass  # The kubelet writes events independently of the pod's status.
