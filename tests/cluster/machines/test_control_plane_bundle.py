"""What a machine of the control plane is told: opened by its key alone, and only if it can be understood."""

import base64

import pytest

from minik8s.cluster.directory.record import RemoteStoreMember
from minik8s.cluster.machines.control_plane_bundle import (
    BundleError,
    ControlPlaneBundle,
    decrypt_bundle,
    encrypt_bundle,
    new_key,
)

BUNDLE = ControlPlaneBundle(
    network=44,
    gateway="192.0.2.1",
    token="minik8s-a",
    stores={"store-0": RemoteStoreMember(peer="https://192.0.2.1:2380", client="https://192.0.2.1:2379")},
    files={"ca.key": "secret"},
    extra_config={},
)


def test_bundle_is_decrypted_with_its_key() -> None:
    key = new_key()
    data = encrypt_bundle(BUNDLE, key)
    assert b"secret" not in b"".join(map(base64.b64decode, data.values()))
    assert decrypt_bundle(data, key) == BUNDLE


@pytest.mark.parametrize(
    ("change", "key", "why"),
    [
        ({}, "00" * 32, "--certificate-key does not match this token"),
        ({}, "nonsense", "--certificate-key does not match this token"),
        ({"format": base64.b64encode(b"2").decode()}, None, "has format 2, and this minik8s reads up to 1"),
        ({"charter": "?"}, None, "damaged"),
        ({"charter": base64.b64encode(b"other").decode()}, None, "--certificate-key does not match this token"),
    ],
)
def test_decryption_error_names_cause_and_remedy(change: dict[str, str], key: str | None, why: str) -> None:
    right = new_key()
    with pytest.raises(BundleError, match=why):
        decrypt_bundle(encrypt_bundle(BUNDLE, right) | change, key or right)
