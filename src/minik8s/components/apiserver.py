"""`minik8s apiserver`: runs an API server, with kube-apiserver's flags."""

import gc
import os
from pathlib import Path
from random import Random
from typing import Any

import click

from minik8s.api import releases
from minik8s.components.options.admission import admission_flags, build_admission_config
from minik8s.components.options.aggregation import (
    aggregation_flags,
    default_backends_from_flags,
    extension_auth_configmap,
    front_proxy_identity,
)
from minik8s.components.options.apiserver_operations import operations_flags, server_config_from_flags
from minik8s.components.options.authentication import authentication_flags, build_authentication_config
from minik8s.components.options.authorization import authorization_flags, build_authorization_config
from minik8s.components.options.component import ComponentGroup, as_component_command
from minik8s.components.options.feature_gates import feature_gates_flag
from minik8s.components.options.machine_route import current_machine_route, machine_route_flag
from minik8s.components.options.option_types import FILE, PORT_OR_0, option_group
from minik8s.components.options.unsupported_flags import ComponentCommand
from minik8s.control.apiserver.core import CoreConfig
from minik8s.control.apiserver.server import ApiServer, ApiServerConfig
from minik8s.control.apiserver.storage.members_file import MembersFile
from minik8s.control.apiserver.storage.store import EtcdConfig, EtcdStore, Store, parse_endpoints
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.data import ids
from minik8s.kit.net.canonical_address import split_host_port
from minik8s.kit.net.proxies import settings_from_environment
from minik8s.kit.process.open_files import raise_open_files_limit
from minik8s.kit.process.run import Component
from minik8s.kit.time.clock import SystemClock
lazy from minik8s.kit.net.ip_ranges import parse_ranges

apiserver_flags = option_group(
    click.option(
        "--etcd-servers",
        required=True,
        metavar="URL,…",
        help="Client URLs of the store's members, separated by commas: all http, or all https, which require "
        "--etcd-cafile, --etcd-certfile and --etcd-keyfile. The API server uses one of them, which it chooses at "
        "random, and fails over to another if it stops working.",
    ),
    click.option(
        "--etcd-servers-follow-members",
        is_flag=True,
        help="Follow changes of the store's members: use those that are added later, at the client URLs that they "
        "announce, and not those that are removed. Members on the host of the first URL in --etcd-servers are "
        "preferred.  [default: use only the members in --etcd-servers]",
    ),
    click.option(
        "--etcd-members-file",
        type=click.Path(path_type=Path, dir_okay=False),
        help="File in which --etcd-servers-follow-members keeps the members, so that the next start finds them. "
        "Ignored without that flag.  [default: each start begins with --etcd-servers]",
    ),
    click.option(
        "--etcd-cafile",
        type=FILE,
        help="CA certificate that signed the store's serving certificates. Required with https URLs in "
        "--etcd-servers, together with --etcd-certfile and --etcd-keyfile; refused with http URLs.  [default: none]",
    ),
    click.option(
        "--etcd-certfile",
        type=FILE,
        help="Client certificate that the API server presents to the store. Required with https URLs in "
        "--etcd-servers, refused with http URLs.  [default: none]",
    ),
    click.option(
        "--etcd-keyfile",
        type=FILE,
        help="Private key of the certificate in --etcd-certfile. Required with https URLs in --etcd-servers, refused "
        "with http URLs.  [default: none]",
    ),
    click.option(
        "--bind-address",
        default="127.0.0.1",
        show_default=True,
        metavar="IP",
        help="IP address at which the API server listens, for --secure-port and --grpc-port. Pods reach it there "
        "through the Service `kubernetes`; a loopback address only with --allow-loopback-endpoints. 0.0.0.0: all "
        "addresses; the Service uses the one with which this machine reaches others.",
    ),
    click.option(
        "--secure-port",
        type=PORT_OR_0,
        default=6443,
        show_default=True,
        help="Port for the REST API over HTTPS, which kubectl uses. 0: a free port, which the log contains.",
    ),
    click.option(
        "--grpc-port",
        type=PORT_OR_0,
        default=6444,
        show_default=True,
        help="Port for the gRPC API, which the components of minik8s use. 0: a free port, which the log contains.",
    ),
    click.option(
        "--tls-cert-file",
        type=FILE,
        required=True,
        help="Serving certificate for --secure-port and --grpc-port. It must contain the address that clients use.",
    ),
    click.option(
        "--tls-private-key-file", type=FILE, required=True, help="Private key of the certificate in --tls-cert-file."
    ),
    click.option(
        "--client-ca-file",
        type=FILE,
        help="CA certificate that signs client certificates. The common name of a client certificate is the user "
        "name, and its organizations are the groups.  [default: clients cannot authenticate by certificate, so "
        "the components of minik8s cannot use the API]",
    ),
    click.option(
        "--service-cluster-ip-range",
        default="10.96.0.0/16",
        show_default=True,
        metavar="CIDR[,CIDR]",
        help="Range of addresses from which Services get their cluster IPs, or one IPv4 and one IPv6 range, "
        "separated by a comma. The first is the default for Services that do not choose an IP family. The first API "
        "server of a cluster creates the ServiceCIDR `kubernetes` from it. After that, the ServiceCIDRs in the API "
        "apply, and the flag can only add a second range. Use the same value for all API servers of the cluster.",
    ),
    click.option(
        "--kubelet-certificate-authority",
        type=FILE,
        help="CA certificate that signed the serving certificates of kubelets. Must be used together with "
        "--kubelet-client-certificate and --kubelet-client-key.  [default: none, and requests for logs, exec and "
        "port-forward fail]",
    ),
    click.option(
        "--kubelet-client-certificate",
        type=FILE,
        help="Client certificate that the API server presents to kubelets. Must be used together with "
        "--kubelet-client-key and --kubelet-certificate-authority.  [default: none, and requests for logs, exec and "
        "port-forward fail]",
    ),
    click.option(
        "--kubelet-client-key",
        type=FILE,
        help="Private key of the certificate in --kubelet-client-certificate. Must be used together with that flag "
        "and --kubelet-certificate-authority.  [default: none, and requests for logs, exec and port-forward fail]",
    ),
    click.option(
        "--kubernetes-version",
        default=f"1.{releases.NEWEST}",
        show_default=True,
        metavar="1.N",
        help=f"Release of Kubernetes, from 1.{releases.OLDEST} to 1.{releases.NEWEST}, whose API versions are served "
        "in addition to the current ones. /version, discovery and OpenAPI then show that release, and only the "
        "built-in kinds and API versions that it had, so kubectl refuses newer ones. All kinds behave as in "
        f"1.{releases.NEWEST}.",
    ),
    aggregation_flags,
    authentication_flags,
    authorization_flags,
    admission_flags,
    operations_flags,
    feature_gates_flag,
)


def build_apiserver(
    etcd_servers: str,
    etcd_servers_follow_members: bool,
    etcd_members_file: Path | None,
    etcd_cafile: Path | None,
    etcd_certfile: Path | None,
    etcd_keyfile: Path | None,
    bind_address: str,
    secure_port: int,
    grpc_port: int,
    tls_cert_file: Path,
    tls_private_key_file: Path,
    client_ca_file: Path | None,
    service_cluster_ip_range: str,
    kubelet_certificate_authority: Path | None,
    kubelet_client_certificate: Path | None,
    kubelet_client_key: Path | None,
    kubernetes_version: str,
    **flags: Any,
) -> ApiServer:
    """Returns an API server for the flags. Raises click.UsageError."""
    store_identity = _tls_identity_from_flags("--etcd-", etcd_certfile, etcd_keyfile, etcd_cafile)
    kubelet_identity = _tls_identity_from_flags(
        "--kubelet-client-", kubelet_client_certificate, kubelet_client_key, kubelet_certificate_authority
    )
    proxy_ca_file = flags["requestheader_client_ca_file"]
    front_proxy = front_proxy_identity(flags, client_ca_file)
    authentication_data = extension_auth_configmap(flags, client_ca_file)
    authentication = build_authentication_config(flags, client_ca_file)
    modes, webhook = build_authorization_config(flags)
    parameters = click.get_current_context().params

    config = ApiServerConfig(
        flags={name.replace("_", "-"): "" if value is None else str(value) for name, value in parameters.items()},
        proxy_ca_file=proxy_ca_file,
        # An Identity needs a CA file, so the server's own certificate stands in if no CA of clients is given.
        identity=Identity(tls_cert_file, tls_private_key_file, client_ca_file or tls_cert_file),
        bind_address=bind_address,
        secure_port=secure_port,
        grpc_port=grpc_port,
        kubelet_identity=kubelet_identity,
        front_proxy_identity=front_proxy,
        core=CoreConfig(
            service_cidr=_parse_service_cidrs(service_cluster_ip_range),
            bind_address=bind_address,
            secure_port=secure_port,
            grpc_port=grpc_port,
            authorization_modes=modes,
            authorization_webhook=webhook,
            authentication=authentication,
            admission=build_admission_config(flags),
            has_api_services=True,
            proxies=settings_from_environment(os.environ),
            machine=current_machine_route(),
            event_ttl_s=flags["event_ttl"],
            compaction_interval_s=flags["etcd_compaction_interval"],
            extension_authentication=authentication_data,
            stand_ins=default_backends_from_flags(flags),
            kubernetes_release=_parse_kubernetes_version(kubernetes_version),
            has_running_pods=not flags.pop("pods_run_nothing"),
            webhooks_need_ready_pods=flags.pop("webhooks_need_ready_pods"),
        ),
        proxies_to_pods=flags.pop("proxy_to_pods"),
        **server_config_from_flags(flags),
    )

    rng = ids.system_random()
    store = _build_store(etcd_servers, store_identity, etcd_servers_follow_members, etcd_members_file, rng)
    server = ApiServer(config, store, clock=SystemClock(), rng=rng)
    gc.freeze()  # The garbage collector need not visit the objects of the start again.
    return server


def _build_store(
    servers: str, identity: Identity | None, follows_members: bool, members_path: Path | None, rng: Random
) -> Store:
    # In a process with several components, the API server uses the store that the group provides.
    shared = click.get_current_context().find_root().obj
    if isinstance(shared, ComponentGroup) and shared.store:
        return shared.store
    members_file = MembersFile(members_path) if members_path and follows_members else None
    urls = servers.split(",")
    if members_file:
        urls += members_file.client_urls()
    endpoints = _parse_etcd_endpoints(",".join(dict.fromkeys(urls)), identity)
    order = _order_endpoints(endpoints, rng, prefers_first_host=follows_members)
    return EtcdStore(EtcdConfig(order, identity, follows_members=follows_members, members_file=members_file))


def _order_endpoints(endpoints: tuple[str, ...], rng: Random, *, prefers_first_host: bool) -> tuple[str, ...]:
    """Shuffles the endpoints, so that several API servers use different store members."""
    shuffled = rng.sample(endpoints, len(endpoints))
    if prefers_first_host:
        first_host = split_host_port(endpoints[0])[0]
        shuffled.sort(key=lambda endpoint: split_host_port(endpoint)[0] != first_host)
    return tuple(shuffled)


@click.command(cls=ComponentCommand, upstream="kube-apiserver")
@apiserver_flags
@machine_route_flag("apiserver")
@as_component_command
def command(**flags: Any) -> Component:
    """Run an API server, which serves the Kubernetes API over REST and gRPC. All its state is in the store.

    \b
    minik8s apiserver --etcd-servers https://127.0.0.1:2379 --etcd-cafile pki/etcd-ca.crt \\
      --etcd-certfile pki/etcd-client.crt --etcd-keyfile pki/etcd-client.key \\
      --tls-cert-file pki/apiserver.crt --tls-private-key-file pki/apiserver.key \\
      --client-ca-file pki/ca.crt --service-account-signing-key-file pki/sa.key \\
      --service-cluster-ip-range 127.3.0.0/16 --allow-loopback-endpoints
    """
    raise_open_files_limit()
    return build_apiserver(**flags)


def _tls_identity_from_flags(prefix: str, cert: Path | None, key: Path | None, ca: Path | None) -> Identity | None:
    if cert and key and ca:
        return Identity(cert, key, ca)
    if cert or key or ca:
        raise click.UsageError(f"{prefix}* flags must be used together: certificate, key and CA")
    return None


def _parse_etcd_endpoints(urls: str, identity: Identity | None) -> tuple[str, ...]:
    try:
        endpoints, is_tls = parse_endpoints([url for url in urls.split(",") if url])
    except ValueError as error:
        raise click.UsageError(f"--etcd-servers: {error}") from None
    if is_tls != (identity is not None):
        needs = "https URLs need" if is_tls else "http URLs cannot be used with"
        raise click.UsageError(f"--etcd-servers: {needs} --etcd-cafile, --etcd-certfile and --etcd-keyfile")
    return endpoints


def _parse_kubernetes_version(version: str) -> int:
    try:
        return releases.parse_minor_version(version)
    except ValueError as error:
        raise click.UsageError(f"--kubernetes-version: {error}") from None


def _parse_service_cidrs(cidrs: str) -> str:
    try:
        networks = parse_ranges(cidrs)
    except ValueError as error:
        raise click.UsageError(f"--service-cluster-ip-range: {error}") from None
    for network in networks:
        # The first addresses and the last one are reserved.
        prefix_length_max = network.max_prefixlen - 2
        if network.prefixlen > prefix_length_max:
            raise click.UsageError(
                f"--service-cluster-ip-range: {network} is too small: use /{prefix_length_max} or a larger range"
            )
    return ",".join(map(str, networks))
