"""The encrypted data that a machine needs to join the control plane: CA keys and settings of the cluster.

As with `kubeadm init phase upload-certs`, it is stored in a Secret that the holder of a bootstrap token can read, and
that is deleted with the token. The key to decrypt it is only shown to the user. Pure, except
`build_control_plane_bundle`.
"""

import base64
import os
from collections.abc import Mapping
from pathlib import Path

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from minik8s.cluster.directory.certificates import AUTHORITIES
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record import RemoteStoreMember
from minik8s.kit.process import format_versions

FORMAT = 1
_FORMAT_TEXT = b"%d" % FORMAT  # authenticated together with the encrypted data
_NONCE_BYTES = 12


class BundleError(Exception):
    """The data cannot be decrypted. The message contains the reason, and what to do."""


class ControlPlaneBundle(msgspec.Struct, frozen=True, kw_only=True):
    """The data that a machine needs to join the control plane of a cluster."""

    network: int  # the number of the cluster's network, as in its record
    gateway: str  # the first machine, through which that network is reached
    token: str  # of the store, by which its members recognize each other
    stores: dict[str, RemoteStoreMember]
    files: dict[str, str]  # of the directory `pki`
    extra_config: dict[str, str]
    control_plane_endpoint: str = ""
    kubernetes_version: str = ""  # the release whose removed API versions are served as well
    certificate_names: list[str] = []


def new_key() -> str:
    """Create a random encryption key."""
    return AESGCM.generate_key(256).hex()


def encrypt_bundle(bundle: ControlPlaneBundle, key: str) -> dict[str, str]:
    """Encrypt the data, and return it as the data of a Secret."""
    nonce = os.urandom(_NONCE_BYTES)
    ciphertext = AESGCM(bytes.fromhex(key)).encrypt(nonce, msgspec.json.encode(bundle), _FORMAT_TEXT)
    return {
        "format": base64.b64encode(_FORMAT_TEXT).decode(),
        "charter": base64.b64encode(nonce + ciphertext).decode(),
    }


def decrypt_bundle(data: Mapping[str, str], key: str) -> ControlPlaneBundle:
    """Decrypt the data of a Secret. Raises BundleError."""
    remedy = "minik8s token create --control-plane creates a new one"
    try:
        version = int(base64.b64decode(data["format"]))
        encrypted = base64.b64decode(data["charter"], validate=True)
    except (KeyError, ValueError) as error:
        raise BundleError(f"the cluster's encrypted certificates are damaged: {remedy}") from error
    try:
        format_versions.check_format_version("the encrypted set of the cluster's certificates", version, FORMAT)
        plaintext = AESGCM(bytes.fromhex(key)).decrypt(encrypted[:_NONCE_BYTES], encrypted[_NONCE_BYTES:], _FORMAT_TEXT)
    except format_versions.DataFormatTooNewError as error:
        raise BundleError(str(error)) from error
    except (InvalidTag, ValueError) as error:
        raise BundleError(f"--certificate-key does not match this token: {remedy}") from error
    return msgspec.json.decode(plaintext, type=ControlPlaneBundle)


def build_control_plane_bundle(cluster: Cluster, pki: Path) -> ControlPlaneBundle:
    """Return the data of this cluster for machines that join its control plane. Raises OSError."""
    local_members = {
        name: RemoteStoreMember(peer=cluster.store_url(f"{name}/peer"), client=cluster.store_url(f"{name}/client"))
        for name in cluster.store_names
    }
    endpoint = cluster.advertised_url.removeprefix("https://") if cluster.control_plane_endpoint else ""
    return ControlPlaneBundle(
        network=cluster.network,
        gateway=cluster.gateway if cluster.machine else cluster.advertise_address,
        token=cluster.token or cluster.context,
        stores=local_members | cluster.others,
        files={name: (pki / name).read_text() for name in AUTHORITIES},
        extra_config=cluster.extra_config,
        kubernetes_version=cluster.kubernetes_version,
        certificate_names=cluster.certificate_names,
        control_plane_endpoint=endpoint,
    )
