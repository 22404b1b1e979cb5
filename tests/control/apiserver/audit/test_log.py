"""What a line of the audit log holds, and that nothing goes unwritten."""

import asyncio

import pytest
from msgspec.structs import replace
from prometheus_client import CollectorRegistry

from minik8s.api.request import Request
from minik8s.control.apiserver.audit.event import AuditedRequest
from minik8s.control.apiserver.audit.file import AuditFileConfig
from minik8s.control.apiserver.audit.log import AuditConfig, AuditLog
from minik8s.control.apiserver.audit.policy import AuditDecision, AuditLevel
from minik8s.control.apiserver.metrics import Metrics
from minik8s.control.apiserver.request.authorization import Attributes, attributes_from_request
from minik8s.control.apiserver.request.users import User
from minik8s.control.apiserver.request_lifecycle import RequestLifecycle, RequestLimitsConfig
from minik8s.kit.process.errors import StartError
from minik8s.kit.time.clock import SystemClock
from tests.control.apiserver.audit.samples import BOB, ORIGIN, asked, lines, parsed
from tests.control.apiserver.harness import scenario


def worked(
    body=b'{"kind":"Secret",\n"data":{"k":"dg=="},"metadata":{"managedFields":[1]}}', content_type="application/json"
):
    async def work(log):
        trail = log.begin_request_audit(asked("update"), ORIGIN, "id-1")
        log.record_stage(trail, "RequestReceived")
        trail.request_body, trail.content_type, trail.response_body = body, content_type, b'{"kind":"Secret"}'
        log.record_stage(trail, "ResponseComplete", 200)

    return work


@pytest.mark.parametrize(
    ("level", "bodies"),
    [("Metadata", []), ("Request", ["requestObject"]), ("RequestResponse", ["requestObject", "responseObject"])],
)
@scenario
async def test_bodies_are_logged_only_at_the_levels_of_the_policy(tmp_path, level, bodies):
    received, complete = await lines(tmp_path, parsed({"level": level}), worked())
    assert [name for name in ("requestObject", "responseObject") if name in complete] == bodies
    assert "requestObject" not in received
    assert received["stage"] == "RequestReceived"
    assert complete["user"] == {
        "username": "bob",
        "uid": "7",
        "groups": ["dev", "system:authenticated"],
        "extra": {"scopes": ["a", "b"]},
    }
    assert complete["objectRef"] == {"resource": "secrets", "namespace": "default", "name": "a", "apiVersion": "v1"}
    assert complete["responseStatus"] == {"metadata": {}, "code": 200}
    assert (complete["requestURI"], complete["sourceIPs"], complete["auditID"]) == (ORIGIN.uri, ["127.0.0.1"], "id-1")


@scenario
async def test_admission_annotations_are_logged(tmp_path):
    async def work(log):
        calls = RequestLifecycle(
            RequestLimitsConfig(), Metrics(CollectorRegistry(), lambda request: True), clock=SystemClock(), audit=log
        )
        request = Request("create", "", "v1", "secrets", "default")
        async with calls.serving(attributes_from_request(BOB, request), request, ORIGIN, "id-1"):
            replace(request, body=b"{}").annotations["policy/key"] = "value"

    received, complete = await lines(tmp_path, parsed({"level": "Metadata"}), work)
    assert "annotations" not in received
    assert complete["annotations"] == {"policy/key": "value"}


@scenario
async def test_name_of_a_created_object_is_taken_from_its_body(tmp_path):
    async def work(log):
        calls = RequestLifecycle(
            RequestLimitsConfig(), Metrics(CollectorRegistry(), lambda request: True), clock=SystemClock(), audit=log
        )
        request = Request("create", "", "v1", "secrets", "default", body=b'{"metadata":{"name":"new"}}')
        async with calls.serving(attributes_from_request(BOB, request), request, ORIGIN, "id-1") as exchange:
            exchange.record_request(request)

    received, complete = await lines(tmp_path, parsed({"level": "Metadata"}), work)
    assert [event["objectRef"].get("name") for event in (received, complete)] == [None, "new"]
    assert "requestObject" not in complete


@scenario
async def test_stages_and_managed_fields_can_be_left_out(tmp_path):
    rules = parsed({"level": "Request"}, omitStages=["RequestReceived"], omitManagedFields=True)
    (event,) = await lines(tmp_path, rules, worked())
    assert event["requestObject"] == {"kind": "Secret", "data": {"k": "dg=="}, "metadata": {}}


@pytest.mark.parametrize(
    ("body", "content_type", "expected"),
    [
        (b"kind: Secret\n", "application/yaml", {"kind": "Secret"}),
        (b"[[[", "application/yaml", None),
        (b"{", "application/json", None),
    ],
)
@scenario
async def test_any_request_body_gives_a_valid_log_line(tmp_path, body, content_type, expected):
    events = await lines(tmp_path, parsed({"level": "Request"}), worked(body, content_type))
    assert events[1].get("requestObject") == expected


@scenario
async def test_impersonating_and_impersonated_users_are_both_logged(tmp_path):
    async def work(log):
        user = User("alice", impersonator=BOB)
        trail = log.begin_request_audit(Attributes(user, "get", path="/version"), ORIGIN, "id")
        log.record_stage(trail, "ResponseComplete", 403)

    (event,) = await lines(tmp_path, parsed({"level": "Metadata"}), work)
    assert (event["user"]["username"], event["impersonatedUser"]["username"]) == ("bob", "alice")
    assert event["responseStatus"]["code"] == 403


@scenario
async def test_the_policy_selects_the_caller_and_the_event_names_the_constraint(tmp_path):
    async def work(log):
        user = User("alice", impersonator=BOB, impersonation_constraint="impersonate:user-info")
        trail = log.begin_request_audit(Attributes(user, "get", path="/version"), ORIGIN, "id")
        log.record_stage(trail, "ResponseComplete", 200)

    (event,) = await lines(tmp_path, parsed({"level": "None", "users": ["alice"]}, {"level": "Metadata"}), work)
    assert event["authenticationMetadata"] == {"impersonationConstraint": "impersonate:user-info"}


@scenario
async def test_a_full_queue_makes_requests_wait_and_loses_nothing(tmp_path):
    async def work(log):
        async def one(number):
            await log.wait_for_queue_space()
            log.record_stage(log.begin_request_audit(asked(), ORIGIN, str(number)), "ResponseComplete", 200)

        await asyncio.gather(*(one(number) for number in range(500)))
        waiting = asyncio.ensure_future(log.wait_for_queue_space())
        assert not waiting.done()
        await waiting

    events = await lines(tmp_path, parsed({"level": "Metadata"}), work, notes_max=10)
    assert sorted(int(event["auditID"]) for event in events) == list(range(500))


@scenario
async def test_unwritable_log_path_is_reported_at_the_start(tmp_path):
    (tmp_path / "file").touch()
    config = AuditConfig(parsed({"level": "Metadata"}), AuditFileConfig(str(tmp_path / "file" / "audit.log")))
    with pytest.raises(StartError, match="cannot write the audit log"):
        async with AuditLog(config, CollectorRegistry(), clock=SystemClock()).run_background_writer():
            pass


@scenario
async def test_in_the_mode_blocking_a_request_ends_after_its_events_are_in_the_file(tmp_path):
    path = tmp_path / "logs" / "audit.log"

    async def work(log):
        metrics = Metrics(CollectorRegistry(), lambda request: True)
        calls = RequestLifecycle(RequestLimitsConfig(), metrics, clock=SystemClock(), audit=log)
        request = Request("create", "", "v1", "secrets", "default")
        async with calls.serving(attributes_from_request(BOB, request), request, ORIGIN, "id-1"):
            assert "RequestReceived" in path.read_text()
        assert "ResponseComplete" in path.read_text()

    await lines(tmp_path, parsed({"level": "Metadata"}), work, is_blocking=True)


@pytest.mark.parametrize(("level", "is_logged"), [("Metadata", False), ("Request", True)])
@scenario
async def test_patches_of_webhooks_are_logged_only_where_request_bodies_are(tmp_path, level, is_logged):
    key = "patch.webhook.admission.k8s.io/round_0_index_0"

    async def work(log):
        trail = log.begin_request_audit(asked("update"), ORIGIN, "id-1")
        trail.annotations = {key: "a password", "policy/key": "value"}
        log.record_stage(trail, "ResponseComplete", 200)

    (event,) = await lines(tmp_path, parsed({"level": level}), work)
    assert (key in event["annotations"]) == is_logged


def test_the_size_of_a_queued_event_includes_its_annotations():
    intent = attributes_from_request(BOB, Request("create", "", "v1", "pods"))
    event = AuditedRequest("id", "ResponseComplete", AuditDecision(AuditLevel.METADATA), intent, ORIGIN, "", "")
    assert replace(event, annotations={"patch": "x" * 5000}).size_bytes == event.size_bytes + 5000
