"""What is wrong in an object or a status without any comparison."""

import json
from collections.abc import Sequence

import pytest

from minik8s.api.fault_injection.request_filter import add_dropped_fields_annotation
from minik8s.cluster.clients.request_log import LoggedRequest, parse_audit_event
from minik8s.harness.changes import StoreChange
from minik8s.sweep.disturbances.malformed_objects import malformed_fields
from minik8s.sweep.disturbances.undisturbed_runs import UndisturbedRuns
from minik8s.sweep.observation.comparable_objects import Document, NamePatterns
from minik8s.sweep.observation.outcomes import RunOutcome

METADATA = {"name": "web", "namespace": "default", "generation": 2}
WEBSITE = {"apiVersion": "example.com/v1", "kind": "Website", "metadata": METADATA, "spec": {}}
SCHEMA = {"properties": {"status": {"properties": {"phase": {}, "observedGeneration": {}}}}}
READY = {"phase": "Ready", "observedGeneration": 2}


def mistakes(
    *made: Document, resource: Document = WEBSITE, requests: Sequence[LoggedRequest] = (), **version: object
) -> list[str]:
    served = {"name": "v1", "schema": {"openAPIV3Schema": SCHEMA}, "subresources": {"status": {}}} | version
    definition = {"spec": {"group": "example.com", "names": {"kind": "Website"}, "versions": [served]}}
    run = RunOutcome([[resource, *made]])
    run.changes = [StoreChange("example.com/websites/default/web", json.dumps(resource).encode(), True, 1, 0.0)]
    undisturbed = UndisturbedRuns([run], NamePatterns([["web"]]), [definition], [resource])
    return [f"{each.path} {each.actual}" for each in malformed_fields(run.phases[0], requests, undisturbed)]


def pod(*variables: tuple[str, str], **spec: str) -> Document:
    containers = [{"name": "main", "env": [{"name": name, "value": value} for name, value in variables]}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": METADATA, "spec": {"containers": containers} | spec}


@pytest.mark.parametrize("value", ["%!s(int32=80)", "a=<nil>", "<no value>", "0xc000123450", "None", "http://None:80"])
def test_a_placeholder_is_a_mistake_unless_the_user_has_written_it(value: str) -> None:
    (found,) = mistakes(pod(("HOST", value)))
    assert found.startswith("spec.containers[main].env[HOST].value contains")
    assert not mistakes(pod(("HOST", value)), resource=WEBSITE | {"spec": {"host": value}})


@pytest.mark.parametrize(("url", "count"), [(":30250", 1), ("http://:80/a", 1), ("http://web:80", 0), ("", 0)])
def test_an_address_in_a_status_needs_a_host(url: str, count: int) -> None:
    assert len(mistakes(resource=WEBSITE | {"status": READY | {"accessUrl": url}})) == count


def test_none_may_be_an_option() -> None:
    assert not mistakes(pod(("AUTH_MODE", "None"), ("TEXT", "None of it"), dnsPolicy="None"))


def test_only_the_user_may_repeat_a_variable() -> None:
    twice = pod(("A", "1"), ("A", "2"))
    assert mistakes(twice) == ["spec.containers[main].env has A 2 times"]
    assert not mistakes(twice, resource=WEBSITE | {"spec": {"env": [{"name": "A"}]}})


@pytest.mark.parametrize(("address", "count"), [("db-0.web:80", 1), ("web-db-2.web.default", 0), ("db-0.other", 0)])
def test_the_address_of_a_pod_must_be_one_that_pods_have(address: str, count: int) -> None:
    service = {"apiVersion": "v1", "kind": "Service", "metadata": METADATA}
    assert len(mistakes(service, pod(("PEER", address), hostname="web-db-0", subdomain="web"))) == count


@pytest.mark.parametrize(
    ("status", "found"),
    [
        (READY, []),
        ({}, []),
        ({"phase": "Ready"}, ["status.observedGeneration is in the schema, but is never set"]),
        (READY | {"observedGeneration": 1}, ["status.observedGeneration stays 1, although the generation is 2"]),
    ],
)
def test_a_status_must_name_the_generation_if_its_schema_has_the_field(status: Document, found: list[str]) -> None:
    assert mistakes(resource=WEBSITE | {"status": status}) == found


def test_the_paths_of_a_definition_must_lead_to_values() -> None:
    resource = WEBSITE | {"status": READY}
    columns = [{"name": name, "jsonPath": f".status.{name}"} for name in ("phase", "state")]
    assert mistakes(resource=resource, additionalPrinterColumns=columns) == [
        "status.state is not in the schema, so the column state is always empty"
    ]
    (found,) = mistakes(resource=resource, subresources={"scale": {"labelSelectorPath": ".status.selector"}})
    assert found.startswith("status.selector is never set")


def test_a_field_that_the_api_server_drops_is_a_mistake_unless_a_framework_writes_it() -> None:
    annotations: dict[str, str] = {}
    paths = "spec.template.metadata.creationTimestamp", "status.kopf", "status.url"
    add_dropped_fields_annotation(annotations, ["deprecated", *(f'unknown field "{each}"' for each in paths)])
    about = {"resource": "websites", "subresource": "status", "namespace": "default", "name": "web"}
    event = {"verb": "patch", "user": {"username": "a"}, "requestURI": "/apis/a", "requestReceivedTimestamp": ""}
    request = parse_audit_event(event | {"objectRef": about, "annotations": annotations})
    assert mistakes(requests=[request]) == [
        "status.url is written by the program, but the API server drops it as an unknown field"
    ]


def test_a_url_needs_a_host() -> None:
    assert mistakes(pod(("SITE_URL", "https://"))) == [
        'spec.containers[main].env[SITE_URL].value is "https://", which has no host'
    ]
    assert not mistakes(pod(("SITE_URL", "https://web"), ("SCHEME", "https://"), ("LISTEN_URL", "http://:80")))
