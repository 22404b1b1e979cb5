"""Which validation rules apply to a write, and which are skipped."""

import copy
import dataclasses

import msgspec
import pytest

from minik8s.api.errors import Cause
from minik8s.control.apiserver.bodies import decoding
from minik8s.control.apiserver.request.subresource_views import SubresourceView
from minik8s.control.apiserver.resources import CONFIGMAPS, PODS
from minik8s.control.apiserver.writes import validation
from tests.control.apiserver.admission_attributes import attributes_of
from tests.control.apiserver.extensions.samples import gadget
from tests.control.apiserver.resources.kinds import KINDS
from tests.control.apiserver.seeds import SEEDS
from tests.control.apiserver.writes.bare_pipeline import custom_kind, with_metadata, with_pipeline
from tests.control.apiserver.writes.client import POD
from tests.sim.control.servers import named
from tests.sim.control.steered import in_virtual_time


@pytest.mark.parametrize("kind", sorted(kind for kind, resource in KINDS.items() if resource.validates_only_spec))
def test_validation_of_spec_only_kinds_ignores_status_and_metadata(kind):
    resource = KINDS[kind]
    seed = copy.deepcopy(SEEDS[kind])
    seed["metadata"] = {"name": "x"} | seed.get("metadata", {})
    document, _ = decoding.check_document(seed, resource)
    resource.default(document)
    for broken in (False, True):
        if broken:
            document["spec"].get("template", document)["spec"]["containers"] = []
            if kind.endswith("Policy"):
                document["spec"]["variables"] = [{"name": "v", "expression": "1 +"}]
        expected = resource.validate(document)
        assert bool(expected) is broken
        for status in ({}, {"replicas": -1}, {"conditions": [{}], "phase": "?", "replicas": "x"}):
            other = document | {"status": status, "metadata": {"labels": {"-": "-"}}}
            assert resource.validate(other) == expected


def test_pod_validation_is_skipped_only_if_the_spec_is_unchanged():
    pods, document = KINDS["Pod"], {"spec": {"nodeName": "a"}, "status": {}}
    assert validation.can_skip_validation(pods, document, document | {"status": {"phase": "Running"}})
    assert not validation.can_skip_validation(pods, document, {"spec": {}})
    assert not validation.can_skip_validation(pods, document, None)
    assert not validation.can_skip_validation(KINDS["Service"], document, document)


def refusing(rule):
    return lambda *documents: [Cause("FieldValueInvalid", "refused", rule)]


def strict_kind(prefix=""):
    """A kind whose rules refuse everything, and give their own names as the field."""
    rules = {
        name: refusing(prefix + name) for name in ("validate", "validate_create", "validate_update", "validate_status")
    }
    return dataclasses.replace(CONFIGMAPS, **rules)


@pytest.mark.parametrize(
    ("fields", "rules"),
    [
        ({"old": None}, "validate validate_create"),
        ({"old": None, "asked": strict_kind("v2.")}, "v2.validate v2.validate_create"),
        ({}, "validate validate_update"),
        ({"asked": strict_kind("v2.")}, "v2.validate v2.validate_update"),
        ({"subresource": "status"}, "validate_status"),
        (
            {"subresource": "status", "resource": dataclasses.replace(strict_kind(), validate_status=None)},
            "validate validate_update",
        ),
        ({"subresource": "resize", "view": SubresourceView(validate_update=refusing("resize"))}, "validate resize"),
    ],
)
@in_virtual_time
async def test_a_write_is_validated_by_the_rules_of_its_version_and_subresource(fields, rules):
    attributes = msgspec.structs.replace(
        attributes_of("ConfigMap", old=named("a")), **{"resource": strict_kind()} | fields
    )
    assert [cause.field for cause in await validation.validation_errors(named("a"), attributes)] == rules.split()


@pytest.mark.parametrize(
    ("subresource", "fields"), [("", ["metadata.labels", "spec", "status"]), ("status", ["metadata.labels", "status"])]
)
@in_virtual_time
async def test_the_spec_of_a_custom_object_is_not_validated_in_a_write_of_its_status(subresource, fields):
    not_empty = {"type": "object", "minProperties": 1}
    attributes = attributes_of("ConfigMap", old=named("a"), subresource=subresource)
    attributes = msgspec.structs.replace(attributes, resource=custom_kind(spec=not_empty, status=not_empty))
    document = gadget("a") | with_metadata(labels={"-": "a"}) | {"status": {}}
    assert [cause.field for cause in await validation.validation_errors(document, attributes)] == fields


@pytest.mark.parametrize(("subresource", "warnings"), [("", ["object"]), ("status", ["status"]), ("scale", [])])
def test_a_write_gets_only_the_warnings_about_its_part_of_the_object(subresource, warnings):
    kind = dataclasses.replace(CONFIGMAPS, warn=lambda *_: ["object"], warn_status=lambda *_: ["status"])
    attributes = msgspec.structs.replace(attributes_of("ConfigMap", subresource=subresource), resource=kind)
    validation.add_warnings(named("a"), attributes)
    assert list(attributes.warnings) == warnings


@with_pipeline
async def test_a_pod_that_was_stored_with_empty_values_and_without_defaults_can_lose_a_finalizer(writes):
    await writes.store_unchecked(PODS, with_metadata(finalizers=["a/b"]) | {"spec": POD["spec"] | {"nodeSelector": {}}})
    assert "finalizers" not in (await writes.patch(PODS, with_metadata(finalizers=None)))["metadata"]
