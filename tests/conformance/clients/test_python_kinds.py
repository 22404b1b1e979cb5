"""The official Python client with every built-in kind: its calls return the types that they promise."""

import asyncio
import copy
import re
from pathlib import Path
from typing import Any

import pytest
from kubernetes import client

from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.resources import ALL
from minik8s.kit.crypto.identity import Identity
from tests.conformance.answers import stories
from tests.control.apiserver.seeds import SEEDS
from tests.control.apiserver.serving import World

KINDS = {f"{each.api_version} {each.kind}": each for each in ALL if each.is_stored}
SCALED = {"scaleTargetRef": {"kind": "Deployment", "name": "d", "apiVersion": "apps/v1"}, "maxReplicas": 5}
OWN = {  # Of kinds whose stories and seeds the client finds too odd to send.
    "v1 ConfigMap": {"data": {"a": "b"}},
    "v1 Endpoints": {"subsets": [{"addresses": [{"ip": "10.1.2.3"}], "ports": [{"port": 80}]}]},
    "v1 Event": {
        "involvedObject": {"kind": "Pod", "name": "p", "namespace": "default"},
        "reason": "R",
        "type": "Normal",
    },
    "v1 ResourceQuota": {"spec": {"hard": {"pods": "10"}}},
    "events.k8s.io/v1 Event": {
        "action": "A",
        "eventTime": "2026-11-20T10:00:00.000001Z",
        "reason": "R",
        "regarding": {"kind": "Pod", "name": "p", "namespace": "default"},
        "reportingController": "a.b/c",
        "reportingInstance": "i",
        "type": "Normal",
    },
    "autoscaling/v1 HorizontalPodAutoscaler": {"spec": SCALED},
    "autoscaling/v2 HorizontalPodAutoscaler": {"spec": SCALED},
}
LABELLED = {"metadata": {"labels": {"a": "b"}}}


def _documents() -> dict[str, dict[str, Any]]:
    """A document of each kind that can be created: of a story, or else a seed."""
    found = {}
    for story in stories.read().values():
        step = story["steps"][0]
        if step["do"].startswith("POST") and step["code"] == 201 and isinstance(step.get("body"), dict):
            found.setdefault(step["body"].get("kind"), step["body"])
    return {
        kind: {**seed, "metadata": {"name": seed["metadata"].get("name", "x")}} for kind, seed in SEEDS.items()
    } | found


def _snake(kind: str) -> str:
    """`CSIDriver` as the client spells it: `csi_driver`."""
    return re.sub(r"([a-z0-9])([A-Z])", r"\1_\2", re.sub(r"([A-Z]+)([A-Z][a-z])", r"\1_\2", kind)).lower()


def _call_all(api: client.ApiClient, resource: Resource, document: dict[str, Any]) -> list[str]:
    """The types that creating, reading, patching, listing and deleting an object return."""
    group = resource.group.removesuffix(".k8s.io") or "core"
    parts = [*group.split("."), resource.version, "api"]
    calls = getattr(client, "".join(part.capitalize() for part in parts))(api)
    name = ("namespaced_" if resource.namespaced else "") + _snake(resource.kind)
    place = ("default",) if resource.namespaced else ()
    made = getattr(calls, f"create_{name}")(*place, document)
    at = (made.metadata.name, *place)
    read, patched = getattr(calls, f"read_{name}")(*at), getattr(calls, f"patch_{name}")(*at, LABELLED)
    listed, deleted = getattr(calls, f"list_{name}")(*place), getattr(calls, f"delete_{name}")(*at)
    return [type(each).__name__ for each in (made, read, patched, listed.items[0], deleted)]


def _call_each(port: int, serving: Identity, admin: Identity) -> dict[str, list[str]]:
    config = client.Configuration(host=f"https://127.0.0.1:{port}")
    config.ssl_ca_cert, config.cert_file, config.key_file = map(str, (serving.ca_file, admin.cert_file, admin.key_file))
    documents, found = _documents(), {}
    with client.ApiClient(config) as api:
        for name, resource in KINDS.items():
            own = {"metadata": {"name": "own"}, **OWN[name]} if name in OWN else None
            document = own or copy.deepcopy(documents[resource.kind])
            document |= {"apiVersion": resource.api_version, "kind": resource.kind}
            document["metadata"].pop("namespace", None)
            try:
                found[name] = _call_all(api, resource, document)
            except Exception as error:  # Whatever a call raises is what it did not promise.
                found[name] = [f"{type(error).__name__}: {error}"]
    return found


@pytest.fixture(scope="module")
def returned(tmp_path_factory: pytest.TempPathFactory) -> dict[str, list[str]]:
    """By kind, what the calls return, all made once."""

    async def run(directory: Path) -> dict[str, list[str]]:
        world = World(directory)
        async with world.serving_api() as server:
            return await asyncio.to_thread(_call_each, server.secure_port, world.serving, world.admin)

    return asyncio.run(run(tmp_path_factory.mktemp("kinds")))


@pytest.mark.long
@pytest.mark.parametrize("name", KINDS)
def test_python_client_calls_return_their_declared_types(returned: dict[str, list[str]], name: str) -> None:
    *objects, deleted = returned[name]
    assert len(set(objects)) == 1, returned[name]
    assert objects[0].endswith(KINDS[name].kind)
    assert deleted in (objects[0], "dict", "V1Status")  # The client gives a Status as it came.
