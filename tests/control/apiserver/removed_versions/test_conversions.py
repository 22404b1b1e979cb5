"""What an object of a removed API version is in the version of today, and that it comes back as it was."""

import copy
import json

import pytest

from minik8s.control.apiserver import removed_versions
from minik8s.control.apiserver.bodies import decoding
from minik8s.control.apiserver.bodies.protobuf import to_json
from tests.control.apiserver.protobuf_encoder import encode
from tests.control.apiserver.seeds import SEEDS, SIGNING_REQUEST

CONVERTED = [each for each in removed_versions.ALL if each.conversion and each.kind in SEEDS]
TEMPLATE = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": []}}
LABELS = {"matchLabels": {"a": "b"}}
MATCHES_NONE = "pdb.kubernetes.io/deprecated-v1beta1-empty-selector-match"
ZONE = {"topology.kubernetes.io/zone": "z", "kubernetes.io/hostname": "n", "rack": "r"}
WEBHOOK = {"name": "a.b.c", "clientConfig": {"url": "https://a"}}
SERVICE = {"service": {"name": "s", "namespace": "n"}}
EXTERNAL = {"metric": {"name": "m"}, "target": {"type": "Value", "value": "5"}}
SCHEMA = {"openAPIV3Schema": {"type": "object"}}


def find(api_version, kind):
    return next(each for each in removed_versions.ALL if (each.api_version, each.kind) == (api_version, kind))


@pytest.mark.parametrize("resource", CONVERTED, ids=lambda each: f"{each.api_version}-{each.kind}")
def test_object_survives_a_conversion_round_trip(resource):
    stored = resource.conversion.stored
    seed = copy.deepcopy(SEEDS[resource.kind])
    seed["metadata"] = {"name": "x", "labels": {"a": "b"}} | seed.get("metadata", {})
    document, _ = decoding.check_document(seed, stored, "Strict")
    stored.default(document)
    if resource.api_version == "autoscaling/v2beta1":
        for metric in document["spec"]["metrics"]:  # This version has no type of its own.
            metric[metric["type"].lower()]["target"]["type"] = "AverageValue"
    shown = resource.conversion.from_stored(copy.deepcopy(document))
    named = {key: value for key, value in shown.items() if value is not None}
    named |= {"kind": resource.kind, "apiVersion": resource.api_version}
    sent, _ = decoding.check_document(named, resource, "Strict")  # As a client sends it back.
    back = resource.conversion.to_stored(sent) | {"kind": stored.kind, "apiVersion": stored.api_version}
    restored, _ = decoding.check_document(back, stored, "Strict")
    stored.default(restored)
    assert {"status": {}} | restored == {"status": {}} | document | {"status": restored.get("status", {})}
    assert resource.table_row(shown, 1e9) == stored.table_row(document, 1e9)


@pytest.mark.parametrize(
    ("api_version", "kind", "older", "today"),
    [
        (
            "extensions/v1beta1",
            "Ingress",
            {
                "backend": {"serviceName": "s", "servicePort": 80},
                "rules": [{"http": {"paths": [{"backend": {"serviceName": "s", "servicePort": "http"}}]}}],
            },
            {
                "defaultBackend": {"service": {"name": "s", "port": {"number": 80}}},
                "rules": [
                    {
                        "http": {
                            "paths": [
                                {
                                    "pathType": "ImplementationSpecific",
                                    "backend": {"service": {"name": "s", "port": {"name": "http"}}},
                                }
                            ]
                        }
                    }
                ],
            },
        ),
        (
            "policy/v1beta1",
            "PodDisruptionBudget",
            {"selector": {}},
            {"selector": {"matchExpressions": [{"key": MATCHES_NONE, "operator": "Exists"}]}},
        ),
        (
            "autoscaling/v2beta1",
            "HorizontalPodAutoscaler",
            {
                "metrics": [
                    {"type": "Resource", "resource": {"name": "cpu", "targetAverageUtilization": 50}},
                    {"type": "External", "external": {"metricName": "m", "targetValue": "5"}},
                ]
            },
            {
                "metrics": [
                    {
                        "type": "Resource",
                        "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}},
                    },
                    {"type": "External", "external": EXTERNAL},
                ]
            },
        ),
        (
            "apps/v1beta1",
            "Deployment",
            {"template": TEMPLATE},
            {"template": TEMPLATE, "selector": LABELS, "revisionHistoryLimit": 2},
        ),
        (
            "extensions/v1beta1",
            "DaemonSet",
            {"template": TEMPLATE},
            {"template": TEMPLATE, "selector": LABELS, "updateStrategy": {"type": "OnDelete"}},
        ),
        (
            "flowcontrol.apiserver.k8s.io/v1beta2",
            "PriorityLevelConfiguration",
            {"type": "Limited", "limited": {"assuredConcurrencyShares": 7}},
            {"type": "Limited", "limited": {"nominalConcurrencyShares": 7}},
        ),
        (
            "flowcontrol.apiserver.k8s.io/v1beta3",
            "PriorityLevelConfiguration",
            {"type": "Limited", "limited": {"nominalConcurrencyShares": 0}},
            {"type": "Limited", "limited": {}},
        ),
        (
            "certificates.k8s.io/v1beta1",
            "CertificateSigningRequest",
            {"request": SIGNING_REQUEST},
            {
                "request": SIGNING_REQUEST,
                "usages": ["digital signature", "key encipherment"],
                "signerName": "kubernetes.io/legacy-unknown",
            },
        ),
        (
            "apiextensions.k8s.io/v1beta1",
            "CustomResourceDefinition",
            {
                "version": "v1",
                "validation": SCHEMA,
                "additionalPrinterColumns": [{"name": "A", "JSONPath": ".a"}],
                "conversion": {"strategy": "Webhook", "webhookClientConfig": SERVICE},
            },
            {
                "preserveUnknownFields": True,
                "scope": "Namespaced",
                "versions": [
                    {
                        "name": "v1",
                        "served": True,
                        "storage": True,
                        "schema": SCHEMA,
                        "additionalPrinterColumns": [{"name": "A", "jsonPath": ".a"}],
                    }
                ],
                "conversion": {
                    "strategy": "Webhook",
                    "webhook": {"conversionReviewVersions": ["v1beta1"], "clientConfig": SERVICE},
                },
            },
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_spec_of_a_removed_api_version_converts_to_the_equivalent_current_spec(api_version, kind, older, today):
    document = {"metadata": {"name": "x"}, "spec": older}
    before = copy.deepcopy(document)
    assert find(api_version, kind).conversion.to_stored(document)["spec"] == today
    assert document == before


def test_endpoint_zone_converts_to_a_topology_label():
    slices = find("discovery.k8s.io/v1beta1", "EndpointSlice").conversion
    older = {"metadata": {"name": "x"}, "endpoints": [{"addresses": ["10.0.0.1"], "nodeName": "n", "topology": ZONE}]}
    today = slices.to_stored(older)
    restored = {"addresses": ["10.0.0.1"], "nodeName": "n", "zone": "z", "deprecatedTopology": {"rack": "r"}}
    assert today["endpoints"] == [restored]
    assert slices.from_stored(today) == older


def test_old_webhook_versions_have_their_own_defaults():
    webhooks = find("admissionregistration.k8s.io/v1beta1", "MutatingWebhookConfiguration").conversion
    (webhook,) = webhooks.to_stored({"metadata": {"name": "x"}, "webhooks": [WEBHOOK]})["webhooks"]
    assert webhook == WEBHOOK | {
        "admissionReviewVersions": ["v1beta1"],
        "failurePolicy": "Ignore",
        "matchPolicy": "Exact",
        "sideEffects": "Unknown",
        "timeoutSeconds": 30,
    }


def test_empty_v1_pdb_selector_still_matches_all_pods_in_v1beta1():
    budgets = find("policy/v1beta1", "PodDisruptionBudget").conversion
    today = {"metadata": {"name": "x"}, "spec": {"selector": {}}}
    older = budgets.from_stored(today)
    assert older["spec"]["selector"] == {"matchExpressions": [{"key": MATCHES_NONE, "operator": "DoesNotExist"}]}
    assert budgets.to_stored(older) == today


def test_hpa_behavior_survives_a_round_trip_through_v2beta1():
    autoscalers = find("autoscaling/v2beta1", "HorizontalPodAutoscaler").conversion
    behavior = {"scaleDown": {"selectPolicy": "Disabled"}}
    shown = autoscalers.from_stored({"metadata": {"name": "x"}, "spec": {"behavior": behavior}})
    assert "behavior" not in shown["spec"]
    assert autoscalers.to_stored(shown)["spec"] == {"behavior": behavior}


@pytest.mark.parametrize("resource", CONVERTED, ids=lambda each: f"{each.api_version}-{each.kind}")
def test_objects_of_removed_api_versions_are_decoded_from_protobuf(resource):
    if resource.kind == "ControllerRevision":  # Has a document within the document, which the encoder does not make.
        return
    stored = resource.conversion.stored
    document, _ = decoding.check_document({"metadata": {"name": "x"}} | SEEDS[resource.kind], stored, "Strict")
    shown = resource.conversion.from_stored(document)
    named = {key: value for key, value in shown.items() if value is not None}
    named |= {"kind": resource.kind, "apiVersion": resource.api_version}
    sent, _ = decoding.check_document(named, resource, "Strict")
    received, warnings = decoding.check_document(json.loads(to_json(encode(sent))), resource, "Strict")
    restored, expected = (resource.conversion.to_stored(each) for each in (received, sent))
    for each in (restored, expected):
        stored.default(each)
    assert (restored, warnings) == (expected, [])
