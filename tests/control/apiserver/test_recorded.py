"""Answers of a real kube-apiserver 1.36.2 (golden/recorded.json), compared with what we make of the same requests."""

import asyncio
import copy
import json
import random
import re
from pathlib import Path

import pytest

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.admission.chain import AdmissionChain
from minik8s.control.apiserver.admission.enabled_plugins import AdmissionConfig
from minik8s.control.apiserver.bodies import decoding
from minik8s.control.apiserver.bodies.protobuf import to_json
from minik8s.control.apiserver.resources import STORED
from minik8s.control.apiserver.resources.scale import SCALES, read_scale
from minik8s.control.apiserver.writes import metadata
from tests.control.apiserver.admission_attributes import KINDS, attributes_of
from tests.control.apiserver.protobuf_encoder import encode

RECORDED = json.loads((Path(__file__).parent / "golden/recorded.json").read_text())
PLURALS = {resource.plural: resource for resource in STORED} | {"scale": SCALES}


async def admitted(resource, document):
    """The document after the steps of a create."""
    resource.default(document)
    await AdmissionChain(AdmissionConfig().create_builtin_plugins()).mutate(document, attributes_of(resource.kind))
    resource.prepare_create(document)
    assert resource.validate(document) == []
    resource.default_stored(document)
    return document


def without_suffix(pod):
    """The volume of the ServiceAccount has a random name."""
    return json.loads(re.sub(r"kube-api-access-\w{5}", "kube-api-access-", json.dumps(pod)))


@pytest.mark.parametrize("recorded", RECORDED["creates"], ids=lambda item: f"{item['label']}-{item['request']['kind']}")
def test_create_response_matches_the_kube_apiserver_recording(recorded):
    request, response = copy.deepcopy(recorded["request"]), copy.deepcopy(recorded["response"])
    resource = KINDS[request["kind"]]
    document, warnings = decoding.decode_body(json.dumps(request).encode(), "application/json", resource, "Strict")
    assert warnings == []
    document = asyncio.run(admitted(resource, document))
    if resource.kind == "Pod":
        document, response = without_suffix(document), without_suffix(response)
    if resource.kind == "Service":  # Addresses are picked in `allocation`, tested there.
        for name in ("clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"):
            response["spec"].pop(name)
    response["metadata"].pop("generation", None)
    response["metadata"].pop("namespace", None)
    document["metadata"].pop("namespace", None)
    assert document == response


@pytest.mark.parametrize("recorded", RECORDED["protobuf_creates"], ids=lambda item: item["label"])
def test_protobuf_create_response_matches_the_kube_apiserver_recording(recorded):
    """What kubectl 1.32 sent, through our decoder; answers that were protobuf are read the same way."""
    request, response = recorded["request"], copy.deepcopy(recorded["response"])
    if recorded.get("response_protobuf"):
        response = json.loads(to_json(encode(response)))
    resource = KINDS[request["kind"]]
    document, warnings = decoding.decode_body(to_json(encode(request)), "application/json", resource, "Strict")
    assert warnings == []
    metadata.set_creation_metadata(resource, document, now="2026-11-20T10:00:00Z", rng=random.Random(1))
    if "uid" in response["metadata"]:
        document["metadata"]["uid"] = response["metadata"]["uid"]
    document = asyncio.run(admitted(resource, document))
    if resource.kind == "Service":  # Addresses are picked in `allocation`, tested there.
        for name in ("clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"):
            response["spec"].pop(name)
    for each in (response["metadata"], document["metadata"]):
        for name in ("namespace", "uid", "creationTimestamp"):
            each.pop(name, None)
    document, response = (decoding.check_document(each, resource)[0] for each in (document, response))
    if recorded.get("response_protobuf"):  # Empty messages were not recorded, nor zeros that JSON has in a status.
        resource.default(response)
        document.pop("status", None)
        response.pop("status", None)
    assert document == response


def test_table_columns_match_the_kube_apiserver_recording():
    for plural, columns in RECORDED["columns"].items():
        ours = [[item.name, item.type, item.format, item.priority] for item in PLURALS[plural].columns]
        assert ours == columns, plural


def test_strict_validation_error_matches_the_recording():
    for recorded in RECORDED["refusals"]:
        with pytest.raises(StatusError) as caught:
            decoding.decode_body(
                json.dumps(recorded["request"]).encode(), "application/json", KINDS["ConfigMap"], "Strict"
            )
        assert caught.value.status() == recorded["response"]


def test_scale_subresource_matches_the_kube_apiserver_recording():
    recorded = RECORDED["scale"]
    target = {
        "metadata": recorded["metadata"] | {"labels": {"app": "web"}, "generation": 3},
        "spec": {"replicas": 3, "selector": {"matchLabels": {"app": "web"}}},
        "status": {},
    }
    assert read_scale(target) == recorded
