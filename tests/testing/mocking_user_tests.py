"""A user's tests with mocks, for `test_request_process`. Each mock is in place before the fixture `namespace`."""

import os
import socket
import subprocess

import freezegun
import lightkube
import pytest
import responses
import vcr
from lightkube.resources.core_v1 import Namespace


def refuse(*arguments, **options):
    raise RuntimeError("the code under test must work offline")


@pytest.fixture
def cassette(tmp_path):
    with vcr.use_cassette(str(tmp_path / "cloud.yaml"), record_mode="none"):
        yield


@pytest.fixture
def mocked_requests():
    with responses.RequestsMock():
        yield


@pytest.fixture
def frozen():
    with freezegun.freeze_time("2050-01-01"):
        yield


@pytest.fixture
def offline(monkeypatch):
    monkeypatch.setattr(socket.socket, "connect", refuse)


@pytest.fixture(params=["cassette", "mocked_requests", "frozen", "offline"])
def mocked(request):
    request.getfixturevalue(request.param)


def test_cluster_and_store(mocked, minik8s, namespace, minik8s_store):
    assert "default" in minik8s.kubectl("get", "serviceaccounts", "-n", namespace)
    with minik8s_store.client() as client:
        assert client.put("key", "value")


@pytest.mark.asyncio
async def test_asyncio(minik8s, namespace):
    assert await lightkube.AsyncClient().get(Namespace, namespace)
    assert os.environ["ETCDCTL_ENDPOINTS"], "or clients would turn to the default store"


def test_fails_with_a_report(cassette, offline, frozen, minik8s, namespace):
    password = "-".join(["Xq7", "hidden", "93kd"])
    minik8s.kubectl("create", "secret", "generic", "a", f"--from-literal=password={password}", "-n", namespace)
    raise AssertionError(f"on purpose: {password}")


def test_fails_without_the_helper(monkeypatch, minik8s, namespace):
    from minik8s.testing import request_process

    request_process.dismiss()
    monkeypatch.setattr(subprocess, "Popen", refuse)
    raise AssertionError("on purpose")


def test_after_the_failures(namespace):
    pass
