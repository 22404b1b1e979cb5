"""Joins a machine to a cluster as a node with a bootstrap token, as `kubeadm join` does.

The ConfigMap `cluster-info` is read from a server that is not verified yet. It is trusted if the token has signed it,
and if it contains the pinned CA certificate. After that, all connections use verified TLS.
"""

import asyncio
import base64
import hmac
import http.client
import re
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from email.utils import parsedate_to_datetime
from ipaddress import IPv4Network
from pathlib import Path
from urllib.parse import urlsplit

import msgspec
import yaml
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from minik8s.api.conditions import is_ready
from minik8s.api.core_v1 import CONFIGMAPS, NODES, SECRETS, Node
from minik8s.api.discovery_v1 import ENDPOINTSLICES
from minik8s.api.errors import StatusError
from minik8s.api.syntax.duration import human_duration
from minik8s.client.certificates import CertificateRefusedError, kubelet_certificate_spec, request_certificate
from minik8s.client.client import Client
from minik8s.client.transport_rest import RestTransport
from minik8s.cluster.addons.join_objects import TERMS_NAME
from minik8s.cluster.directory import node_record
from minik8s.cluster.directory.addresses import occupied_networks
from minik8s.cluster.directory.node_record import JoinConfig
from minik8s.cluster.loadbalancer.apiservers import SELECTOR, addresses_from_slices, format_backend
from minik8s.cluster.machines.control_plane_bundle import ControlPlaneBundle, decrypt_bundle
from minik8s.cluster.machines.tokens import bundle_secret_name, ca_fingerprint
from minik8s.kit.crypto.jws import sign_detached
from minik8s.kit.crypto.tls import client_context, context_trusting_ca
from minik8s.kit.linux.durable_files import write_private_file
from minik8s.kit.time.clock import SystemClock

_TOKEN = re.compile(r"([a-z0-9]{6})\.([a-z0-9]{16})")  # abcdef.0123456789abcdef
_POLL_INTERVAL_S = 0.1
_CLOCK_SKEW_S_MAX = 600.0
_DATE_TIMEOUT_S = 15.0


class DiscoveryError(Exception):
    """The cluster cannot be joined. The message contains the reason."""


class JoinCredentials(msgspec.Struct, frozen=True, kw_only=True):
    """The data from the join command: the URL of the API, a bootstrap token, and fingerprints of the CA."""

    url: str
    token: str
    pins: tuple[str, ...]  # fingerprints of CA certificates; empty: only the token is checked


async def enroll_node(
    credentials: JoinCredentials, node: str, ip: str, directory: Path, *, has_routes: bool = False
) -> node_record.NodeRecord:
    """Make this machine a node, with its certificate in `directory`. Raises DiscoveryError, StatusError, OSError.

    `has_routes`: the machine is part of the control plane, and already has routes to the cluster.
    """
    authority = await discover_cluster_ca(credentials)
    identity = node_record.node_client_identity(directory)
    identity.ca_file.parent.mkdir(mode=0o700, exist_ok=True)
    write_private_file(identity.ca_file, authority)

    tls = context_trusting_ca(cafile=str(identity.ca_file))
    async with _connect(credentials.url, tls, credentials.token) as client:
        configmap = await client.get(CONFIGMAPS, TERMS_NAME, namespace="kube-system")
        join_config = _parse_join_config(configmap.data or {})
        if not has_routes:
            _check_route_conflicts(join_config.network)
        await _check_node_name_unused(client, node)
        try:
            write_private_file(identity.cert_file, await request_certificate(client, kubelet_certificate_spec(node)))
        except CertificateRefusedError as error:
            raise DiscoveryError(str(error)) from error

    async with _connect(credentials.url, client_context(identity)) as client:
        cidr = await _register_node(client, node, ip)
        slices = await client.list(ENDPOINTSLICES, namespace="default", label_selector=SELECTOR)
    addresses = addresses_from_slices(map(msgspec.to_builtins, slices.items))
    servers = [format_backend(rest, grpc) for rest, grpc in addresses.items()]
    return node_record.NodeRecord(
        url=credentials.url, node=node, ip=ip, pod_cidr=cidr, terms=join_config, apiservers=servers
    )


async def read_control_plane_bundle(credentials: JoinCredentials, key: str) -> ControlPlaneBundle:
    """Read the data for joining the control plane. Raises DiscoveryError, BundleError, StatusError, OSError."""
    authority = await discover_cluster_ca(credentials)
    tls = context_trusting_ca(cadata=authority.decode())
    identifier = credentials.token.partition(".")[0]
    try:
        async with _connect(credentials.url, tls, credentials.token) as client:
            secret = await client.get(SECRETS, bundle_secret_name(identifier), namespace="kube-system")
    except StatusError as error:
        if error.reason not in ("NotFound", "Forbidden"):
            raise
        raise DiscoveryError(
            f'token id "{identifier}" is only for nodes: create a token with minik8s token create --control-plane'
        ) from error
    return decrypt_bundle(secret.data or {}, key)


async def discover_cluster_ca(credentials: JoinCredentials) -> bytes:
    """Return the cluster's CA certificate (PEM), after checking it."""
    unverified = context_trusting_ca()
    unverified.check_hostname = False
    unverified.verify_mode = ssl.CERT_NONE
    date = await asyncio.to_thread(_fetch_server_date, credentials.url, unverified)
    if error := clock_skew_error(date, SystemClock().now_s()):
        raise DiscoveryError(error)
    async with _connect(credentials.url, unverified) as client:
        info = await client.get(CONFIGMAPS, "cluster-info", namespace="kube-public")
    return verify_cluster_info(info.data or {}, credentials)


@asynccontextmanager
async def _connect(url: str, tls: ssl.SSLContext, token: str = "") -> AsyncIterator[Client]:
    transport = RestTransport(url, tls=tls, bearer_token=token)
    try:
        yield Client(transport, field_manager="minik8s-join")
    finally:
        await transport.close()


def clock_skew_error(date: str, now_s: float) -> str:
    """Compare this machine's clock with the HTTP Date of the server. Returns why certificates would be invalid, or "".

    The server is not verified yet, so its time only decides whether joining starts.
    """
    try:
        ahead_s = now_s - parsedate_to_datetime(date).timestamp()
    except ValueError:
        return ""
    if abs(ahead_s) < _CLOCK_SKEW_S_MAX:
        return ""
    direction = "ahead of" if ahead_s > 0 else "behind"
    return (
        f"this machine's clock is {human_duration(abs(ahead_s))} {direction} the cluster's, so neither would believe "
        "the other's certificates: set it (timedatectl set-ntp true), then join again"
    )


def _fetch_server_date(url: str, context: ssl.SSLContext) -> str:
    """Return the Date header of the server; "" if there is none. Raises OSError."""
    parts = urlsplit(url)
    connection = http.client.HTTPSConnection(parts.hostname or "", parts.port, timeout=_DATE_TIMEOUT_S, context=context)
    try:
        connection.request("HEAD", "/livez")
        return connection.getresponse().getheader("Date") or ""
    except http.client.HTTPException:
        return ""
    finally:
        connection.close()


def verify_cluster_info(info: dict[str, str], credentials: JoinCredentials) -> bytes:
    """Return the CA certificate in `cluster-info`. Raises DiscoveryError unless token and fingerprints match it."""
    match = _TOKEN.fullmatch(credentials.token)
    if match is None:
        raise DiscoveryError("--token: not of the form abcdef.0123456789abcdef")
    identifier, secret = match.groups()
    kubeconfig = info.get("kubeconfig", "")
    signature = info.get(f"jws-kubeconfig-{identifier}")
    if signature is None:
        raise DiscoveryError(f'token id "{identifier}" is invalid for this cluster or it has expired')
    expected_signature = sign_detached(kubeconfig.encode(), identifier, secret)
    if not hmac.compare_digest(signature.encode(), expected_signature.encode()):
        raise DiscoveryError(
            "failed to verify JWS signature of received cluster info object, can't trust this API Server"
        )

    try:
        cluster = yaml.safe_load(kubeconfig)["clusters"][0]["cluster"]
        authority = base64.b64decode(cluster["certificate-authority-data"], validate=True)
        parsed = x509.load_pem_x509_certificates(authority)
        certificates = [certificate.public_bytes(Encoding.PEM) for certificate in parsed]
    except (yaml.YAMLError, LookupError, TypeError, ValueError) as error:
        raise DiscoveryError(f"cannot read the cluster info: {error}") from error
    return _pinned_certificates(certificates, credentials.pins) if credentials.pins else authority


def _pinned_certificates(certificates: list[bytes], pins: tuple[str, ...]) -> bytes:
    """Return the CA certificates that have one of the fingerprints. Raises DiscoveryError if there is none.

    The others are left out: whoever knows the token can sign a list with the cluster's CA and another one.
    """
    wanted = {pin.lower() for pin in pins}
    pinned = [certificate for certificate in certificates if ca_fingerprint(certificate) in wanted]
    if not pinned:
        fingerprint = ca_fingerprint(certificates[0])
        raise DiscoveryError(f"cluster CA found in cluster-info ConfigMap is invalid: {fingerprint} was not pinned")
    return b"".join(pinned)


def _parse_join_config(data: dict[str, str]) -> JoinConfig:
    try:
        return msgspec.json.decode(data.get("terms", ""), type=JoinConfig)
    except msgspec.DecodeError as error:
        raise DiscoveryError(f"cannot read the ConfigMap kube-system/{TERMS_NAME}: {error}") from error


def _check_route_conflicts(network: str) -> None:
    for route in occupied_networks():
        if route.overlaps(IPv4Network(network)):
            raise DiscoveryError(
                f"the cluster's network {network} overlaps with {route}, to which this machine has a route"
            )


async def _check_node_name_unused(client: Client, node: str) -> None:
    try:
        existing = await client.get(NODES, node)
    except StatusError as error:
        if error.reason == "NotFound":
            return
        raise
    if is_ready(existing):
        raise DiscoveryError(
            f'a Node with name "{node}" and status "Ready" already exists in the cluster. You must delete the existing '
            "Node or change the name of this new joining Node (--node-name). If this machine was that Node, as before "
            "a restore, the cluster notices within a minute that it is gone: join again then"
        )


async def register_node_again(joined: node_record.NodeRecord, url: str, directory: Path) -> str:
    """Create the Node of a machine that has a certificate, and return its pod range. Raises StatusError, OSError."""
    async with _connect(url, client_context(node_record.node_client_identity(directory))) as client:
        return await _register_node(client, joined.node, joined.ip)


async def _register_node(client: Client, node: str, ip: str) -> str:
    """Create the Node, and return the range for its pods' addresses, which a controller assigns.

    The address is set here, not only by the kubelet: machines in other networks route only to known nodes, and the
    kubelet may need that route to reach the API. Each machine is a zone: the nodes of the first machine have zones, and
    the scheduler, which spreads pods over zones, would otherwise avoid nodes without one.
    """
    labels = {"topology.kubernetes.io/region": "local", "topology.kubernetes.io/zone": node}
    status = {"addresses": [{"type": "InternalIP", "address": ip}, {"type": "Hostname", "address": node}]}
    try:
        metadata = {"name": node, "labels": labels}
        registered: Node = await client.create(NODES, {"metadata": metadata, "status": status})
    except StatusError as error:
        if error.reason != "AlreadyExists":
            raise
        registered = await client.patch(NODES, node, {"status": status}, subresource="status")
    while not registered.spec.podCIDR:
        await asyncio.sleep(_POLL_INTERVAL_S)
        registered = await client.get(NODES, node)
    return registered.spec.podCIDR
