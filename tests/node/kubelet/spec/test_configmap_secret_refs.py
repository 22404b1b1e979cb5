"""What ConfigMaps and Secrets give to pods."""

import msgspec

from minik8s.api.core_v1 import ConfigMap, Secret
from minik8s.node.kubelet.spec import configmap_secret_refs


def test_configmap_binary_data_is_available_to_volumes_but_not_to_env_variables():
    found = msgspec.convert({"data": {"a": "ä"}, "binaryData": {"b": "/w=="}}, ConfigMap, strict=False)
    assert configmap_secret_refs.data_as_bytes(found) == {"a": "ä".encode(), "b": b"\xff"}
    assert configmap_secret_refs.data_as_text(found) == {"a": "ä"}


def test_non_utf8_secret_bytes_are_preserved_in_env_variables():
    found = msgspec.convert({"data": {"a": "/2E="}}, Secret, strict=False)
    assert configmap_secret_refs.data_as_text(found)["a"].encode(errors="surrogateescape") == b"\xffa"
    assert configmap_secret_refs.data_as_bytes(found) == {"a": b"\xffa"}


def test_missing_reference_messages_match_upstream():
    assert str(configmap_secret_refs.configmap_reference("a")) == 'configmap "a"'
    assert configmap_secret_refs.secret_reference(None) == configmap_secret_refs.ObjectReference("Secret", "")
