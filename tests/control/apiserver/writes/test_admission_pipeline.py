"""What is judged again and what is not."""

import copy

import pytest

from minik8s.control.apiserver.bodies import decoding
from minik8s.control.apiserver.writes import validation
from tests.control.apiserver.resources.kinds import KINDS
from tests.control.apiserver.seeds import SEEDS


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
