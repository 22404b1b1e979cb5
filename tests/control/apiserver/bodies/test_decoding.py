"""Decoding: types, unknown and repeated fields, null, formats; in JSON and YAML."""

import json

import pytest

from minik8s.control.apiserver.bodies import decoding
from tests.control.apiserver.bodies.decoded_bodies import KINDS, YAML, decode, refusal


@pytest.mark.parametrize(
    ("text", "position"),
    [("hello world", 5), ("YQ", 0), ("YWFhY", 4), ("YQ=", 3), ("Y===", 1), ("YQ=a", 2), ("YQ==YQ==", 4), ("YWE=a", 4)],
)
def test_invalid_base64_is_reported_with_its_position(text, position):
    body = json.dumps({"data": {"a": text}})
    assert refusal("Secret", body).endswith(f"illegal base64 data at input byte {position}")


def test_base64_may_be_broken_into_lines():
    assert decode("Secret", json.dumps({"data": {"a": "YW\nJj\n"}}))[0]["data"] == {"a": "YWJj"}


def test_required_structs_are_filled_in_for_typed_clients():
    node, _ = decode("Node", '{"status":{"nodeInfo":{"kubeletVersion":"v1"},"daemonEndpoints":{"kubeletEndpoint":{}}}}')
    assert node["status"]["nodeInfo"]["osImage"] == ""
    assert node["status"]["daemonEndpoints"]["kubeletEndpoint"] == {"Port": 0}


@pytest.mark.parametrize(
    ("kind", "document"),
    [
        ("Pod", {"spec": {"containers": [{"name": "c", "lifecycle": {"preStop": {"sleep": {"seconds": 2**40}}}}]}}),
        ("Node", {"status": {"nodeInfo": {"swap": {"capacity": 2**40}}}}),
        ("ResourceSlice", {"spec": {"pool": {"resourceSliceCount": 2**40}}}),
    ],
)
def test_large_integers_are_accepted(kind, document):
    assert decode(kind, json.dumps(document))


def test_apiservice_ca_bundle_with_invalid_base64_is_rejected():
    assert refusal("APIService", '{"spec":{"caBundle":"a b"}}').endswith("illegal base64 data at input byte 1")


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (
            '{"kind":"ConfigMap","apiVersion":"v1"}',
            'ConfigMap in version "v1" cannot be handled as a Pod: converting (v1.ConfigMap) to (core.Pod): unknown '
            "conversion",
        ),
        (
            '{"kind":"Pod","apiVersion":"v2"}',
            'Pod in version "v2" cannot be handled as a Pod: no kind "Pod" is registered for version "v2" '
            'in scheme "pkg/api/legacyscheme/scheme.go:30"',
        ),
        (
            '{"kind":1}',
            "the object provided is unrecognized (must be of type Pod): couldn't get version/kind; json parse error: "
            'json: cannot unmarshal number into Go struct field .kind of type string ({"kind":1})',
        ),
        (
            "",
            "the object provided is unrecognized (must be of type Pod): couldn't get version/kind; json parse error: "
            "unexpected end of JSON input (<empty>)",
        ),
        (
            "[1]",
            "the object provided is unrecognized (must be of type Pod): couldn't get version/kind; json parse error: "
            "json: cannot unmarshal array into Go value of type struct "
            '{ APIVersion string "json:\\"apiVersion,omitempty\\""; '
            'Kind string "json:\\"kind,omitempty\\"" } (5b315d)',
        ),
        (
            '{"a":NaN}',
            "the object provided is unrecognized (must be of type Pod): couldn't get version/kind; json parse error: "
            "invalid character 'N' looking for beginning of value ({\"a\":NaN})",
        ),
    ],
)
def test_body_of_the_wrong_shape_is_a_bad_request(body, message):
    assert refusal("Pod", body) == message


@pytest.mark.parametrize(
    ("body", "content_type"),
    [
        ("[" * 100_000, "application/json"),
        ('{"metadata":{"annotations":' * 50_000, "application/json"),
        (
            '{"metadata":{"managedFields":[{"fieldsV1":' + '{"a":' * 250 + "null" + "}" * 250 + "}]}}",
            "application/json",
        ),
        ("[" * 100_000, YAML),
        ("[\n" * 100_000, YAML),
        ("- " * 100_000, YAML),
        ("{a: " * 100_000, YAML),
        ("kind: [", YAML),
        ("a: b\n---\nc: d\n", YAML),
        ("a: *nowhere", YAML),
        ("a: &a [*a]", YAML),
        ("? [a]\n: b", YAML),
        ("<<: 1", YAML),
        (b"\xff\xfe\xff", "application/json"),
        (b"a: \xff", YAML),
        (b"\x00", YAML),
        ('{"metadata":{"name":"' + "9" * 5000, "application/json"),
        ('{"spec":{"leaseTransitions":' + "9" * 5000 + "}}", "application/json"),
        ("spec: {leaseTransitions: " + "9" * 5000 + "}", YAML),
    ],
    ids=lambda value: (value if len(value) < 30 else None) if isinstance(value, str) else None,
)
def test_hostile_bodies_are_rejected_without_an_internal_error(body, content_type):
    refusal("Lease", body, content_type)


def test_unsupported_content_type_is_rejected_with_the_accepted_media_types():
    assert "accepted media types include: application/json, application/yaml" in refusal("Pod", "{}", "text/html")


def test_a_missing_content_type_is_json():
    assert decode("Pod", "{}", "")[0]["kind"] == "Pod"
    assert decode("Pod", "{}", "application/json; charset=utf-8")[0]["kind"] == "Pod"


def test_checked_document_shares_no_data_with_the_input():
    tree = {"spec": {"containers": [{"name": "a", "env": None}]}, "bogus": 1}
    document, warnings = decoding.check_document(tree, KINDS["Pod"], "Warn")
    assert warnings == ['unknown field "bogus"']
    assert document["spec"] == {"containers": [{"name": "a"}]}
    assert document["spec"]["containers"] is not tree["spec"]["containers"]


def test_core_group_may_be_written_as_an_empty_name():
    document, _ = decode("ConfigMap", '{"apiVersion": "/v1", "kind": "ConfigMap"}')
    assert document["apiVersion"] == "v1"


def test_repeated_unknown_field_is_only_reported_as_unknown():
    assert decode("ConfigMap", '{"x": 1, "x": 2}', field_validation="Warn")[1] == ['unknown field "x"']


def test_unknown_fields_of_yaml_are_reported_by_name():
    assert decode("ConfigMap", "z: 1\na: 1", YAML, "Warn")[1] == ['unknown field "a"', 'unknown field "z"']
