"""Protobuf bodies: what Go's clients send means the same as JSON; bad bytes are a 400."""

import json
import random

import pytest

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.bodies import decoding
from minik8s.control.apiserver.bodies.protobuf import MAGIC, is_protobuf, to_json
from tests.control.apiserver.protobuf_encoder import encode, envelope, field, message, one, varint
from tests.control.apiserver.resources.kinds import KINDS
from tests.control.apiserver.seeds import SEEDS

WITH_RAW = {"ControllerRevision"}  # Documents within documents, which the encoder does not make.


def decoded(document):
    return json.loads(to_json(encode(document)))


def whole(kind):
    """A seed as it is stored: with defaults, without what a client cannot send."""
    document, _ = decoding.check_document(SEEDS[kind] | {"metadata": {"name": "x"}}, KINDS[kind], "Strict")
    KINDS[kind].default(document)
    return document


@pytest.mark.parametrize("kind", sorted(SEEDS.keys() - WITH_RAW))
def test_every_kind_survives_a_protobuf_round_trip(kind):
    document = whole(kind)
    again, warnings = decoding.check_document(decoded(document), KINDS[kind], "Strict")
    KINDS[kind].default(again)  # A zero that Go holds by value comes as nothing and is made again.
    assert (again, warnings) == (document, [])


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({"spec": {"replicas": 0, "minReadySeconds": 0}}, {"spec": {"replicas": 0}}),
        ({"spec": {"paused": False}}, {"spec": {}}),
        ({"metadata": {"generation": 0, "name": ""}}, {"metadata": {}}),
        ({"status": {}}, {"status": {}}),
        ({"spec": {"strategy": {"rollingUpdate": {"maxSurge": 0}}}},) * 2,
        ({"spec": {"strategy": {"rollingUpdate": {"maxSurge": "25%"}}}},) * 2,
        ({"spec": {"selector": {"matchLabels": {"": "", "a": ""}}}},) * 2,
        ({"metadata": {"creationTimestamp": "2026-11-20T10:00:00Z"}},) * 2,
        ({"metadata": {"finalizers": ["", "a"]}},) * 2,
    ],
)
def test_zero_values_are_kept_only_for_optional_fields(given, expected):
    head = {"kind": "Deployment", "apiVersion": "apps/v1"}
    assert decoded(head | given) == head | expected


def test_resource_slice_device_attributes_keep_false_zero_and_empty_values():
    attributes = {"healthy": {"bool": False}, "index": {"int": 0}, "model": {"string": ""}}
    devices = [{"name": "d", "attributes": attributes}]
    document = {"kind": "ResourceSlice", "apiVersion": "resource.k8s.io/v1", "spec": {"devices": devices}}
    assert decoded(document) == document


def test_delete_options_with_api_version_v1_are_decoded():
    options = {"kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": "Background", "gracePeriodSeconds": 0}
    assert decoded(options) == options


def test_eviction_with_api_version_policy_v1beta1_is_decoded():
    eviction = {"kind": "Eviction", "apiVersion": "policy/v1beta1", "metadata": {"name": "x"}}
    assert decoded(eviction) == eviction


def test_raw_extension_field_is_decoded_as_embedded_json():
    raw = message({"metadata": {"name": "x"}}, "apps.v1.ControllerRevision")
    body = raw + field(2, field(1, b'{"a":[1,null]}')) + one(3, 7, "int64")
    made = json.loads(to_json(envelope("apps/v1", "ControllerRevision", body)))
    assert (made["data"], made["revision"]) == ({"a": [1, None]}, 7)
    with pytest.raises(StatusError, match="unrecognized"):
        to_json(envelope("apps/v1", "ControllerRevision", field(2, field(1, b"{"))))


def test_packed_repeated_and_negative_integers_are_decoded():
    packed = field(1, field(4, b"".join(map(varint, (1, 2, (1 << 64) - 3)))))
    body = field(2, field(14, packed[2:]))
    made = json.loads(to_json(envelope("v1", "Pod", body)))
    assert made["spec"]["securityContext"]["supplementalGroups"] == [1, 2, -3]


def test_unknown_protobuf_fields_are_skipped():
    raw = field(500, b"abc") + varint(501 << 3) + varint(7) + varint(502 << 3 | 1) + b"12345678"
    assert json.loads(to_json(envelope("v1", "ConfigMap", raw))) == {"kind": "ConfigMap", "apiVersion": "v1"}


def test_protobuf_envelope_with_json_content_type_yields_the_json_unchanged():
    body = MAGIC + field(2, b'{"a":1}') + field(4, b"application/json")
    assert to_json(body) == b'{"a":1}'


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"{}",
        MAGIC,
        MAGIC + b"\x0a",
        envelope("v1", "Nothing", b""),
        envelope("v1", "ConfigMap", b"\x0a\x7f"),
        envelope("v1", "ConfigMap", b"\x00"),
        envelope("v1", "ConfigMap", b"\x0b"),
        envelope("v1", "ConfigMap", b"\x08\x01"),
        envelope("v1", "ConfigMap", b"\xff" * 11),
        envelope("v1", "ConfigMap", field(1, field(1, b"\xff"))),
        envelope("v1", "ConfigMap", field(1, field(8, one(1, 1 << 62, "int64")))),
        MAGIC + field(2, b"") + field(3, b"gzip"),
    ],
    ids=range(13),
)
def test_malformed_protobuf_body_returns_400(body):
    with pytest.raises(StatusError) as caught:
        to_json(body)
    assert (caught.value.code, caught.value.reason) == (400, "BadRequest")


def test_deeply_nested_messages_get_a_response():
    raw = b""
    for _ in range(2000):
        raw = field(28, raw)  # `not`
    schema_ = field(2, field(7, field(1, b"v1") + field(4, field(1, raw))))
    with pytest.raises(StatusError, match="max depth"):
        to_json(envelope("apiextensions.k8s.io/v1", "CustomResourceDefinition", schema_))


def test_randomly_corrupted_protobuf_is_decoded_or_rejected_with_400():
    rng = random.Random(5)
    bodies = [encode(whole(kind)) for kind in sorted(SEEDS.keys() - WITH_RAW)]
    for _ in range(3000):
        body = bytearray(rng.choice(bodies))
        for _ in range(rng.randint(1, 6)):
            match rng.randrange(3):
                case 0:
                    body[rng.randrange(len(body))] = rng.randrange(256)
                case 1:
                    del body[rng.randrange(len(body)) :]
                case 2:
                    body.insert(rng.randrange(len(body) + 1), rng.randrange(256))
            if not body:
                break
        try:
            json.loads(to_json(bytes(body)))
        except StatusError as error:
            assert error.code == 400


def test_the_media_type_may_have_parameters_and_capitals():
    assert is_protobuf("Application/vnd.kubernetes.protobuf;type=watch")
    assert not is_protobuf("application/json")
