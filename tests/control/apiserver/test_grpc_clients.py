"""What a program with grpcio and the generated messages sees of the API server."""

import asyncio
import contextlib
import json

import grpc
import pytest
from google.protobuf import any_pb2, empty_pb2, json_format, struct_pb2
from google.protobuf.unknown_fields import UnknownFieldSet

from minik8s.api.request import JSON_PATCH, MERGE_PATCH, Request
from minik8s.wire.grpc.health_pb2 import HealthCheckRequest, HealthCheckResponse
from minik8s.wire.minik8s import api_pb2
from tests.control.apiserver.harness import scenario
from tests.control.apiserver.serving import MAPS
from tests.control.apiserver.writes.client import refused

pytestmark = pytest.mark.long

PLACE = {"version": "v1", "resource": "configmaps", "namespace": "default"}
BODY = b'{"metadata": {"name": "a"}}'
WATCH = "/minik8s.v1.Kubernetes/Watch"
WRONG_FIELDS = [
    ("List", {"version": ""}, "version"),
    ("List", {"resource": ""}, "resource"),
    ("List", {"resource": "nodes"}, "namespace"),
    ("Get", {}, "name"),
    ("Update", {"body": BODY}, "name"),
    ("Update", {"name": "a"}, "body"),
    ("Delete", {}, "name"),
    ("Delete", {"name": "a", "namespace": ""}, "namespace"),
    ("DeleteCollection", {"namespace": ""}, "namespace"),
    ("DeleteCollection", {"name": "a"}, "name"),
    ("Create", {}, "body"),
    ("Create", {"name": "a", "body": BODY}, "name"),
    ("Create", {"resource": "pods", "subresource": "eviction", "body": BODY}, "name"),
    ("Patch", {"name": "a", "body": BODY}, "content_type"),
    ("Patch", {"name": "a", "content_type": MERGE_PATCH}, "body"),
]


@contextlib.asynccontextmanager
async def connected(world, **options):
    """Gives a server that has the ConfigMap `a`, and a channel that refuses every trailer above 8 KB."""
    certificate, key, ca = world.admin.read()
    credentials = grpc.ssl_channel_credentials(ca, key, certificate)
    settings = [("grpc.enable_http_proxy", 0), ("grpc.absolute_max_metadata_size", 8192)]
    async with (
        world.serving_api() as server,
        grpc.aio.secure_channel(f"127.0.0.1:{server.grpc_port}", credentials, settings, **options) as channel,
    ):
        await call(channel, "Create", body=BODY)
        yield server, channel


async def call(channel, method, **fields):
    request = api_pb2.Request(**PLACE | fields).SerializeToString()
    return api_pb2.Response.FromString(await channel.unary_unary(f"/minik8s.v1.Kubernetes/{method}")(request))


async def failure(awaitable):
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await awaitable
    return caught.value


def status_of(error):
    return json.loads(error.trailing_metadata()["minik8s-status-bin"])


@scenario
async def test_a_missing_or_misplaced_field_is_an_invalid_argument_with_its_name(world):
    async with connected(world) as (_, channel):
        for method, fields, field in WRONG_FIELDS:
            error = await failure(call(channel, method, **fields))
            assert (error.code().name, error.details().partition(":")[0]) == ("INVALID_ARGUMENT", field), method
            assert status_of(error)["details"]["causes"][0]["field"] == field
        for field, opening in (("open", {"progress": {}}), ("version", {"open": {"resource": "pods"}})):
            watch = channel.unary_stream(WATCH)(api_pb2.WatchRequest(**opening).SerializeToString())
            error = await failure(watch.read())
            assert (error.code().name, error.details().partition(":")[0]) == ("INVALID_ARGUMENT", field)
        for fields in ({"name": "other"}, {"name": "a", "resource": "unknown"}):
            assert (await failure(call(channel, "Get", **fields))).code().name == "NOT_FOUND"


@scenario
async def test_dry_run_in_the_query_deletes_nothing_whatever_the_body(world):
    async with connected(world) as (_, channel):
        for body in (b"", b"null", b'{"propagationPolicy": "Background"}', b'{"dryRun": []}'):
            assert not (await call(channel, "Delete", name="a", body=body, query={"dryRun": "All"})).warnings
            await call(channel, "DeleteCollection", body=body, query={"dryRun": "All"})
            error = await failure(call(channel, "Delete", name="a", body=body, query={"dryRun": "true"}))
            assert error.code().name == "INVALID_ARGUMENT"
        guarded = {"body": b"preconditions: {uid: other}", "content_type": "application/yaml"}
        error = await failure(call(channel, "Delete", name="a", query={"dryRun": "All"}, **guarded))
        assert error.code().name == "ABORTED"
        await call(channel, "Get", name="a")


@pytest.mark.parametrize("path", [f"{MAPS}/a", MAPS])
@scenario
async def test_rest_ignores_dry_run_beside_a_body_and_warns(world, path):
    async with connected(world) as (server, _), world.session(server, world.admin) as session:
        assert "Warning" not in (await session.delete(f"{path}?dryRun=All", json={"dryRun": ["All"]})).headers
        assert "this was not a dry run" in (await session.delete(f"{path}?dryRun=All", json={})).headers["Warning"]
        assert (await session.get(f"{MAPS}/a")).status == 404


@scenario
async def test_a_long_error_keeps_its_code_in_any_script(world):
    unknown_fields = {f"{'語' * 30}{number}": 1 for number in range(100)}
    async with connected(world) as (_, channel):
        for name in ("語" * 300, "語" * 400, "語" * 5000, "😀" * 900, "A" * 1000, "\x01" * 2000):
            body = json.dumps({"metadata": {"name": name}} | unknown_fields).encode()
            error = await failure(call(channel, "Create", body=body))
            assert (error.code().name, error.details()[:11]) == ("INVALID_ARGUMENT", 'ConfigMap "')
            assert status_of(error)["reason"] == "Invalid"


@scenario
async def test_an_error_has_its_warnings_and_the_standard_details(world):
    body = b'{"metadata": {"name": "a"}, "colour": "red"}'
    async with connected(world) as (server, channel):
        error = await failure(call(channel, "Create", body=body))
        transport = world.grpc(server, world.admin)
        own_error = await refused(transport.call(Request("create", "", **PLACE, body=body)))
        await transport.close()
    assert json.loads(error.trailing_metadata()["minik8s-warnings-bin"]) == ['unknown field "colour"']
    assert own_error.warnings == ('unknown field "colour"',)
    fields = UnknownFieldSet(empty_pb2.Empty.FromString(error.trailing_metadata()["grpc-status-details-bin"]))
    details = {field.field_number: field.data for field in fields}  # of a google.rpc.Status
    assert (details[1], details[2].decode()) == (error.code().value[0], error.details())
    struct = struct_pb2.Struct()
    assert any_pb2.Any.FromString(details[3]).Unpack(struct)
    assert json_format.MessageToDict(struct) == status_of(error)


@pytest.mark.parametrize("compression", [grpc.Compression.NoCompression, grpc.Compression.Gzip])
@scenario
async def test_a_body_has_the_size_limit_of_rest(world, compression):
    async with connected(world, compression=compression) as (_, channel):
        await call(channel, "Update", name="a", body=BODY.ljust(3 << 20))
        for size_bytes in ((3 << 20) + 1, 4 << 20):
            error = await failure(call(channel, "Update", name="a", body=BODY.ljust(size_bytes)))
            assert error.code().name == "RESOURCE_EXHAUSTED"


@scenario
async def test_a_quiet_watch_sends_its_headers_when_it_is_open(world):
    opening = api_pb2.WatchRequest(open=PLACE | {"resource": "secrets"})
    async with connected(world) as (_, channel), asyncio.timeout(30):
        watch = channel.unary_stream(WATCH)(opening.SerializeToString())
        await watch.initial_metadata()
        await call(channel, "Create", resource="secrets", body=BODY)
        assert api_pb2.WatchEvent.FromString(await watch.read()).type == "ADDED"


@scenario
async def test_the_health_service_knows_only_the_services_of_the_server(world):
    codec = (HealthCheckRequest.SerializeToString, HealthCheckResponse.FromString)
    async with connected(world) as (_, channel):
        check = channel.unary_unary("/grpc.health.v1.Health/Check", *codec)
        for service in ("", "minik8s.v1.Kubernetes"):
            assert (await check(HealthCheckRequest(service=service))).status == HealthCheckResponse.SERVING
        assert (await failure(check(HealthCheckRequest(service="other")))).code().name == "NOT_FOUND"
        watch = channel.unary_stream("/grpc.health.v1.Health/Watch", *codec)(HealthCheckRequest(service="other"))
        assert (await watch.read()).status == HealthCheckResponse.SERVICE_UNKNOWN


@scenario
async def test_the_writes_that_the_manual_calls_safe_to_retry_succeed_only_once(world):
    async def code_of_retry(method, document, **fields):
        body = json.dumps(document).encode()
        await call(channel, method, name="a", body=body, **fields)
        return (await failure(call(channel, method, name="a", body=body, **fields))).code().name

    async def metadata():
        return json.loads((await call(channel, "Get", name="a")).body)["metadata"]

    async with connected(world) as (_, channel):
        assert await code_of_retry("Update", {"metadata": await metadata(), "data": {"a": ""}}) == "ABORTED"
        patch = {"metadata": await metadata(), "data": {"b": ""}}
        assert await code_of_retry("Patch", patch, content_type=MERGE_PATCH) == "ABORTED"
        test = {"op": "test", "path": "/metadata/resourceVersion", "value": (await metadata())["resourceVersion"]}
        operations = [test, {"op": "add", "path": "/data/c", "value": ""}]
        assert await code_of_retry("Patch", operations, content_type=JSON_PATCH) == "INVALID_ARGUMENT"
        assert await code_of_retry("Delete", {"preconditions": {"uid": (await metadata())["uid"]}}) == "NOT_FOUND"
