"""Any text survives each way into a cluster and out of it. Rehearsals are in test_release_actions.py."""

import asyncio
import io
import json

import pytest

from minik8s.api.encoding.yaml_body import decode_yaml
from minik8s.api.encoding.yaml_writer import dump_yaml
from minik8s.api.request import APPLY_PATCH, JSON, JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH, Request
from minik8s.kubectl.root import main
from minik8s.store.backups import backup
from minik8s.tools.cluster_copy.planning import plan_copy
from minik8s.tools.cluster_copy.sources.dumps import read_dump
from tests.control.apiserver import protobuf_encoder
from tests.control.apiserver.serving import MAPS, World
from tests.control.apiserver.writes.every_write import MISSING, observed_server
from tests.helpers.scenario import scenario
from tests.helpers.texts import TEXTS
from tests.sim.control.steered import in_virtual_time
from tests.tools.cluster_copy import generated_dump

PROTOBUF = "application/vnd.kubernetes.protobuf"
EMPTY = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "default"}}
FULL = EMPTY | {"data": TEXTS}
ADDITION = [{"op": "add", "path": "/data", "value": TEXTS}]


def as_utf8(document):
    return json.dumps(document, ensure_ascii=False)


def with_escapes(document):
    return json.dumps(document).replace("/", r"\/")


@in_virtual_time
async def test_text_in_any_kind_survives_the_store_and_a_backup():
    async with observed_server() as server:
        creates = server.each_write(server.kinds(), [MISSING], lambda write: write[2:4] == ("create", ""))
        async for write, _ in creates:
            created = await server.must(write.request(also={"metadata": {"annotations": TEXTS}}))
            assert created == await server.get(write), write
            assert created["metadata"]["annotations"].items() >= TEXTS.items(), write
        restored = backup.read(io.BytesIO(b"".join(backup.encode_backup(server.machine))))
        assert restored.space.mvcc.changes_since(1) == server.mvcc.changes_since(1)


@scenario
async def test_text_survives_each_format_of_rest_and_grpc(tmp_path):
    bodies = [("application/yaml", dump_yaml(FULL).encode()), (APPLY_PATCH, dump_yaml(FULL).encode())]
    bodies.append((PROTOBUF, protobuf_encoder.encode(FULL)))
    for encode in (as_utf8, with_escapes):
        bodies += [(kind, encode(FULL).encode()) for kind in (JSON, MERGE_PATCH, STRATEGIC_MERGE_PATCH)]
        bodies.append((JSON_PATCH, encode(ADDITION).encode()))
    world, path, query = World(tmp_path), f"{MAPS}/a", {"fieldManager": "test"}
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        grpc = world.grpc(server, world.admin)
        await session.post(MAPS, json=FULL)
        for kind in (JSON, "application/yaml", PROTOBUF):  # What the server writes has to be read back, too.
            response = await session.get(path, headers={"Accept": kind})
            back = await session.put(path, data=await response.read(), headers={"Content-Type": kind})
            assert (response.content_type, (await back.json()).get("data")) == (kind, TEXTS)
        for kind, body in bodies:
            verb, method = ("patch", "PATCH") if "patch" in kind else ("update", "PUT")
            await session.put(path, json=EMPTY)
            response = await session.request(method, path, params=query, data=body, headers={"Content-Type": kind})
            assert (await response.json()).get("data") == TEXTS, kind
            if kind == PROTOBUF:  # Only REST has this format.
                continue
            await session.put(path, json=EMPTY)
            reply = await grpc.call(Request(verb, "", "v1", "configmaps", "default", "a", "", query, body, kind))
            assert json.loads(reply.body)["data"] == TEXTS, kind
        await grpc.close()


@scenario
async def test_text_survives_each_command_of_kubectl_that_writes_or_prints_an_object(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    commands = [["patch", "configmap/a", "--type=json", "-p", dump_yaml(ADDITION)]]
    for encode in (as_utf8, with_escapes, dump_yaml):
        file = tmp_path / encode.__name__
        file.write_bytes(encode(FULL).encode())
        commands.append(["patch", "configmap/a", "-p", encode(FULL)])
        commands.append(["replace", "-f", str(file)])
    commands += [["apply", "-f", str(file)], ["apply", "--server-side", "-f", str(file)]]
    world = World(tmp_path)
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        flags = [f"--server=https://127.0.0.1:{server.secure_port}", f"--certificate-authority={world.admin.ca_file}"]
        flags += [f"--client-certificate={world.admin.cert_file}", f"--client-key={world.admin.key_file}"]

        async def kubectl(*words):
            code = await asyncio.to_thread(main, ["--kubeconfig=/dev/null", *flags, *words])
            printed = capsys.readouterr()
            assert code == 0, (words[:2], printed.err)
            return printed.out

        await session.post(MAPS, json=EMPTY)
        for command in commands:
            await session.put(f"{MAPS}/a", json=EMPTY)
            assert json.loads(await kubectl(*command, "-ojson"))["data"] == TEXTS, command[:3]
        assert decode_yaml((await kubectl("get", "configmap/a", "-oyaml")).encode())["data"] == TEXTS


@pytest.mark.parametrize("encode", [as_utf8, json.dumps, dump_yaml])
def test_text_survives_the_copy_of_a_dump(tmp_path, encode):
    dump = {"apiVersion": "v1", "kind": "List", "items": [generated_dump.node("a"), FULL]}
    (tmp_path / "dump").write_bytes(encode(dump).encode())
    (copied,) = plan_copy(read_dump(tmp_path / "dump")).of_kind("ConfigMap")
    assert copied["data"] == TEXTS
