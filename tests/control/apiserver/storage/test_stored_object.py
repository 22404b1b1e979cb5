"""Keys and values of the store."""

import json

import pytest

from minik8s.control.apiserver.resources import CONFIGMAPS, NODES, SERVICES
from minik8s.control.apiserver.storage.stored_object import encode, insert_resource_version, object_key
from tests.control.apiserver.storage.documents import document


@pytest.mark.parametrize(
    ("resource", "namespace", "key"),
    [
        (CONFIGMAPS, "default", b"/registry/configmaps/default/a"),
        (SERVICES, "default", b"/registry/services/specs/default/a"),
        (NODES, "", b"/registry/minions/a"),
    ],
)
def test_etcd_keys_match_the_upstream_registry_layout(resource, namespace, key):
    assert object_key(resource, namespace, "a") == key


def test_store_revision_is_inserted_only_into_metadata_resource_version():
    tricky = document(**{"resourceVersion": "no", '"resourceVersion":"': '"resourceVersion":"x"'})
    tricky["metadata"]["annotations"] = {"resourceVersion": "neither"}
    body = json.loads(insert_resource_version(encode(tricky, "0" * 16), 12345))
    assert body["metadata"]["resourceVersion"] == "12345"
    del body["metadata"]["resourceVersion"]
    assert body == tricky
