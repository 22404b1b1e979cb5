"""What the server sets in an object before and after mutating admission."""

import dataclasses
import random

import pytest

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.resources import CONFIGMAPS
from minik8s.control.apiserver.writes import preparation
from tests.control.apiserver.resources.kinds import KINDS
from tests.control.apiserver.writes.bare_pipeline import with_metadata, write_call

DEFAULT_HOOKS = ("stamp", "default", "default_update", "default_status")
PREPARATION_HOOKS = ("on_create", "settle", "on_update", "prepare_status", "stamp_status")
OLD = with_metadata(uid="u", resourceVersion="7")


@pytest.mark.parametrize(
    ("old", "subresource", "expected"),
    [
        (None, "", "stamp default admission on_create settle"),
        (OLD, "", "stamp default default_update admission on_update"),
        (OLD, "status", "default_status admission prepare_status stamp_status"),
        (OLD, "approval", "admission stamp_status"),
        (OLD, "scale", "admission"),
    ],
)
def test_the_hooks_of_a_kind_run_in_their_documented_order(old, subresource, expected):
    steps = []
    hooks = {name: lambda *_, name=name: steps.append(name) for name in DEFAULT_HOOKS + PREPARATION_HOOKS}
    call = write_call("update" if old else "create", dataclasses.replace(CONFIGMAPS, **hooks), sub=subresource)
    new = with_metadata()
    preparation.set_defaults(call, new, old, "now")
    steps.append("admission")
    if old:
        preparation.prepare_update(call, new, old, "now")
    else:
        preparation.prepare_create(call, new, "now", random.Random(1))
    assert steps == expected.split()
    assert new["metadata"]["namespace"] == "default"


def test_an_object_that_is_sent_without_a_status_gets_an_empty_one():
    service = with_metadata()
    preparation.set_defaults(write_call("create", KINDS["Service"]), service, None, "now")
    assert service["status"] == {"loadBalancer": {}}


def test_a_lease_needs_a_resource_version_in_a_put_but_not_in_a_patch():
    preparation.prepare_update(write_call("patch", KINDS["Lease"]), with_metadata(), OLD, "now")
    with pytest.raises(StatusError, match="must be specified for an update"):
        preparation.prepare_update(write_call("update", KINDS["Lease"]), with_metadata(), OLD, "now")
