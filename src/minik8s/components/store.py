"""`minik8s store`: runs a member of the store, with etcd's flags."""

import gc
import os
from collections.abc import Mapping
from functools import partial
from pathlib import Path

import click

from minik8s.components.options.component import as_component_command, current_faults
from minik8s.components.options.etcd_flags import VARIABLES
from minik8s.components.options.option_types import DURATION, POSITIVE_DURATION, exit_with_message_on_error
from minik8s.components.options.unsupported_flags import ComponentCommand
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.data import ids
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.open_files import raise_open_files_limit
from minik8s.kit.time.clock import SystemClock
lazy from minik8s.kit.crypto.tls_policy import TlsPolicy
lazy from minik8s.kit.process.run import Component
lazy from minik8s.store.backups import forced_cluster
lazy from minik8s.store.backups.forced_cluster import recorded_member
lazy from minik8s.store.backups.restored_member import has_restored_data
lazy from minik8s.store.backups.sole_member import rename_sole_member
lazy from minik8s.store.cluster_record import read_cluster
lazy from minik8s.store.initial_cluster import parse_cluster, parse_urls
lazy from minik8s.store.member import Config, Member
lazy from minik8s.store.services.autocompaction import Retention

_COMPACTION_MODES = ["periodic", "revision"]
_DEFAULT_QUOTA_BYTES = 2 << 30

_COLLECTIONS = (10_000, 20, 1_000)  # the thresholds of the garbage collector's generations

# A flag with an optional value, as in Go: --x, --x=false.
_switch = partial(click.option, is_flag=False, flag_value=True, default=False, type=bool)


@click.command(
    cls=ComponentCommand,
    upstream="etcd",
    epilog="""\b
Example, a cluster of one without certificates:
  minik8s store --name s1 --data-dir /tmp/s1 --listen-client-urls http://127.0.0.1:2379
  minik8s store put greeting hello""",
)
@click.option(
    "--name", default="default", show_default=True, help="Name of this member, which must be in --initial-cluster."
)
@click.option(
    "--data-dir",
    type=click.Path(path_type=Path, file_okay=False),
    help="Directory for this member's data. It is created if it does not exist.  [default: NAME.etcd in the current "
    "directory, with the name in --name]",
)
@click.option(
    "--listen-client-urls",
    default="http://127.0.0.1:2379",
    show_default=True,
    metavar="URL,…",
    help="URLs at which the member serves clients, separated by commas: all http or all https. https URLs require "
    "--cert-file and --key-file.",
)
@click.option(
    "--advertise-client-urls",
    metavar="URL,…",
    help="Client URLs that the member announces to the cluster and its clients, separated by commas.  [default: the "
    "URLs in --listen-client-urls]",
)
@click.option(
    "--listen-peer-urls",
    default="http://127.0.0.1:2380",
    show_default=True,
    metavar="URL",
    help="URL at which the member serves the other members. An https URL requires --peer-cert-file, --peer-key-file "
    "and --peer-trusted-ca-file.",
)
@click.option(
    "--initial-advertise-peer-urls",
    metavar="URL",
    help="URL at which the other members reach this one. Ignored with --initial-cluster, and when the member "
    "starts again with its data.  [default: the URL in --listen-peer-urls]",
)
@click.option(
    "--initial-cluster",
    metavar="NAME=URL,…",
    help="All members of the cluster with their peer URLs, including this one: NAME=URL, separated by commas. Ignored "
    "when the member starts again with its data.  [default: this member only]",
)
@click.option(
    "--initial-cluster-state",
    default="new",
    show_default=True,
    type=click.Choice(["new", "existing"]),
    help="Whether this member starts a new cluster (`new`), or joins a running one (`existing`). For that, add it by "
    "`minik8s store member add`, which prints the --initial-cluster that it needs. Ignored when the member starts "
    "again with its data.",
)
@click.option(
    "--initial-cluster-token",
    default="etcd-cluster",
    show_default=True,
    help="Token of a new cluster, the same for all its members. Members with different tokens do not connect, even if "
    "their URLs are equal. Ignored when the member joins a running cluster, or starts again with its data.",
)
@_switch(
    "--force-new-cluster",
    show_default=True,
    help="After the loss of the quorum, continue with this member as the only one of a new cluster. It keeps its whole "
    "log; writes that only other members had are lost. It keeps its name and peer URL, unless --name, "
    "--initial-cluster or --initial-advertise-peer-urls give others. Ignored if --data-dir has no data, or if the "
    "member's last start had this flag, too.",
)
@click.option(
    "--cert-file",
    type=click.Path(path_type=Path),
    help="Serving certificate of the member for its clients. Required with https URLs in --listen-client-urls, "
    "ignored with http URLs, the default.  [default: none]",
)
@click.option(
    "--key-file",
    type=click.Path(path_type=Path),
    help="Private key of the certificate in --cert-file. Required with https URLs in --listen-client-urls, ignored "
    "with http URLs, the default.  [default: none]",
)
@click.option(
    "--trusted-ca-file",
    type=click.Path(path_type=Path),
    help="CA certificate that signs the certificates of clients. As in etcd, clients without such a certificate are "
    "refused. Ignored with http URLs in --listen-client-urls, the default.  [default: ask no client for a certificate]",
)
@_switch(
    "--client-cert-auth",
    show_default=True,
    help="Let the common name in a client's certificate name its user after `etcdctl auth enable`. Requires "
    "--trusted-ca-file. Ignored with http URLs in --listen-client-urls, as by default.",
)
@click.option(
    "--peer-cert-file",
    type=click.Path(path_type=Path),
    help="Certificate for connections to other members. Its common name must be the member's name. Required with an "
    "https URL in --listen-peer-urls, together with --peer-key-file and --peer-trusted-ca-file; ignored with an http "
    "URL, the default.  [default: none]",
)
@click.option(
    "--peer-key-file",
    type=click.Path(path_type=Path),
    help="Private key of the certificate in --peer-cert-file. Required with an https URL in --listen-peer-urls, "
    "ignored with an http URL, the default.  [default: none]",
)
@click.option(
    "--peer-trusted-ca-file",
    type=click.Path(path_type=Path),
    help="CA certificate that signs the certificates of all members. Required with an https URL in "
    "--listen-peer-urls, together with --peer-cert-file and --peer-key-file; ignored with an http URL, the default.  "
    "[default: none]",
)
@_switch(
    "--peer-client-cert-auth",
    show_default=True,
    help="Ignored, and accepted for compatibility with etcd: members with an https URL in --listen-peer-urls always "
    "verify each other's certificates.",
)
@click.option(
    "--listen-metrics-urls",
    default="",
    metavar="URL,…",
    help="Additional URLs that serve /metrics, /health and /readyz, separated by commas. https URLs use the "
    "certificate in --cert-file, and are refused without https URLs in --listen-client-urls.  [default: none; "
    "--listen-client-urls serve them, too]",
)
@click.option(
    "--metrics",
    type=click.Choice(["basic", "extensive"]),
    default="basic",
    show_default=True,
    help="With extensive, /metrics also shows how long the calls of each method take.",
)
@click.option(
    "--heartbeat-interval",
    type=click.IntRange(min=1),
    default=100,
    show_default=True,
    help="Interval, in milliseconds, at which the leader sends heartbeats to the other members. Must be at most a "
    "fifth of --election-timeout: for a value above 200, set that flag, too.",
)
@click.option(
    "--election-timeout",
    type=click.IntRange(min=1),
    default=1000,
    show_default=True,
    help="Time, in milliseconds, without a message from the leader after which a member starts an election. Each "
    "member waits a random time from this to twice this; about half of it if heartbeats have been punctual, and less "
    "if its connection to the leader closes. Must be at least five times --heartbeat-interval: for a value below 500, "
    "set that flag, too. Leases of clients get a TTL of at least 1.5 times this time.",
)
@click.option(
    "--max-request-bytes",
    type=click.IntRange(min=1),
    default=1572864,
    show_default=True,
    help="Size, in bytes, of the largest request that the member accepts.",
)
@click.option(
    "--max-txn-ops",
    type=click.IntRange(min=1),
    default=128,
    show_default=True,
    help="Largest number of comparisons, and of operations in each branch, of a transaction. Transactions with more "
    "are refused.",
)
@click.option(
    "--watch-progress-notify-interval",
    type=POSITIVE_DURATION,
    default="10m",
    show_default=True,
    help="Interval at which the member sends its revision to watches without events, if their clients have requested "
    "that.",
)
@click.option(
    "--quota-backend-bytes",
    default=0,
    show_default=True,
    help="Size of the data and its history, in bytes, at which the store refuses requests that add data. It accepts "
    "them again after you have deleted and compacted data, and run `etcdctl alarm disarm`. 0: 2 GiB. Negative: no "
    "limit.",
)
@click.option(
    "--snapshot-count",
    default=30_000,
    show_default=True,
    type=click.IntRange(min=100),
    help="Number of new entries in the Raft log after which the member saves the next snapshot of its data, or "
    "earlier if they are large compared with the data. Then it deletes all but the last 5000 entries.",
)
@click.option(
    "--auto-compaction-mode",
    default="periodic",
    show_default=True,
    type=click.Choice(_COMPACTION_MODES),
    help="Unit of --auto-compaction-retention: a time (`periodic`), or a number of revisions (`revision`). Ignored if "
    "that flag is 0, its default.",
)
@click.option(
    "--auto-compaction-retention",
    default="0",
    show_default=True,
    metavar="HOURS|DURATION|REVISIONS",
    help="How much history the store keeps when it compacts itself. With --auto-compaction-mode periodic: a number of "
    "hours, or a duration such as 30m. With revision: a number of revisions. Older revisions are removed within about "
    "an hour; clients cannot read or watch from them then. 0: the store removes none itself. Clients can remove more: "
    "API servers leave 5 to 10 minutes, see their --etcd-compaction-interval.",
)
@click.option(
    "--auth-token-ttl",
    type=click.IntRange(min=1),
    default=300,
    show_default=True,
    help="Time, in seconds, after which the member forgets a user's token that was not used. Clients then authenticate "
    "again. Ignored until you run `etcdctl auth enable`.",
)
@click.option(
    "--corrupt-check-time",
    type=DURATION,
    default="5m",
    show_default=True,
    help="Interval at which the members compare their states while this one leads. A member that differs raises the "
    "alarm CORRUPT, and serves nothing. 0: they compare them only when a member starts.",
)
@_switch(
    "--unsafe-no-fsync",
    show_default=True,
    help="Do not sync the Raft log to the disk. Writes are faster, but acknowledged ones are lost if the machine "
    "fails. For stores whose data is temporary.",
)
@as_component_command
def command(
    name: str,
    data_dir: Path | None,
    listen_client_urls: str,
    advertise_client_urls: str | None,
    listen_peer_urls: str,
    initial_advertise_peer_urls: str | None,
    initial_cluster: str | None,
    initial_cluster_state: str,
    initial_cluster_token: str,
    force_new_cluster: bool,
    cert_file: Path | None,
    key_file: Path | None,
    trusted_ca_file: Path | None,
    client_cert_auth: bool,
    peer_cert_file: Path | None,
    peer_key_file: Path | None,
    peer_trusted_ca_file: Path | None,
    peer_client_cert_auth: bool,
    listen_metrics_urls: str,
    metrics: str,
    heartbeat_interval: int,
    election_timeout: int,
    max_request_bytes: int,
    max_txn_ops: int,
    watch_progress_notify_interval: float,
    quota_backend_bytes: int,
    snapshot_count: int,
    auto_compaction_mode: str,
    auto_compaction_retention: str,
    auth_token_ttl: int,
    corrupt_check_time: float,
    unsafe_no_fsync: bool,
) -> Component:
    """Run a store member. The store has etcd's v3 API and replicates its data by Raft.

    Start each member of a new cluster with the same --initial-cluster. A member that starts again uses its data.
    """
    data_dir = (data_dir or Path(f"{name}.etcd")).absolute()
    if not (data_dir.parent / "cluster.json").exists():  # The variables are not meant for a member of `minik8s up`.
        _refuse_variables_of_etcd()
    recorded_urls = ""
    if force_new_cluster:
        name, recorded_urls = _forced_member(data_dir, name, initial_cluster)
    peer_urls = initial_advertise_peer_urls or recorded_urls or listen_peer_urls
    try:
        members = initial_cluster or ",".join(f"{name}={url}" for url in parse_urls(peer_urls))
        cluster = parse_cluster(members, initial_cluster_token)
        client_urls = parse_urls(listen_client_urls)
        peer_listen_urls = parse_urls(listen_peer_urls)
        advertised_urls = parse_urls(advertise_client_urls or listen_client_urls)
        metrics_urls = parse_urls(listen_metrics_urls)
    except ValueError as error:
        raise click.UsageError(str(error)) from error

    if name not in cluster.peer_urls:
        raise click.UsageError(
            f"--initial-cluster has no member {name!r} (--name): it has {', '.join(cluster.peer_urls)}"
        )
    if not client_urls or len(peer_listen_urls) != 1:
        raise click.UsageError("at least one --listen-client-urls and exactly one --listen-peer-urls are required")
    client_tls = _client_tls(client_urls, cert_file, key_file, trusted_ca_file, names_users=client_cert_auth)
    if client_tls is None and any(url.startswith("https:") for url in metrics_urls):
        raise click.UsageError("--listen-metrics-urls: https URLs need https URLs in --listen-client-urls")
    if election_timeout < 5 * heartbeat_interval:
        raise click.UsageError("--election-timeout must be at least five times --heartbeat-interval")

    config = Config(
        name=name,
        data_dir=data_dir,
        cluster=cluster,
        listen_client_urls=client_urls,
        advertise_client_urls=advertised_urls,
        listen_peer_url=peer_listen_urls[0],
        metrics_urls=metrics_urls,
        joins=initial_cluster_state == "existing",
        forces_new_cluster=force_new_cluster,
        client_identity=client_tls if isinstance(client_tls, Identity) else None,
        client_tls=None if isinstance(client_tls, Identity) else client_tls,
        client_certificate_required=client_cert_auth,
        peer_identity=_peer_identity(peer_listen_urls, peer_cert_file, peer_key_file, peer_trusted_ca_file),
        heartbeat_s=heartbeat_interval / 1000,
        election_timeout_s=election_timeout / 1000,
        request_bytes_max=max_request_bytes,
        operations_max=max_txn_ops,
        progress_interval_s=watch_progress_notify_interval,
        quota_bytes=quota_backend_bytes or _DEFAULT_QUOTA_BYTES,
        snapshot_entries=snapshot_count,
        retention=parse_retention(auto_compaction_mode, auto_compaction_retention),
        unsafe_no_fsync=unsafe_no_fsync,
        token_ttl_s=auth_token_ttl,
        corrupt_check_interval_s=corrupt_check_time,
        measures_call_durations=metrics == "extensive",
    )

    _take_name(config, cluster.peer_urls if initial_cluster else {})
    member = _build_member(config)
    tune_garbage_collector()
    raise_open_files_limit()
    return member


def _forced_member(data_dir: Path, name: str, initial_cluster: str | None) -> tuple[str, str]:
    """Returns the name of a member with --force-new-cluster, and the recorded peer URLs that it keeps, or "".

    The recorded name replaces the default one. A new name gets the URL at which it is told to listen, if any.
    """
    with exit_with_message_on_error(StartError):
        recorded = read_cluster(data_dir)
        recorded_name, urls = recorded_member(data_dir)
    is_listed = f",{name}=" in f",{initial_cluster}"
    if recorded_name and not _is_given("name") and not is_listed:
        name = recorded_name
    if recorded and name in recorded.peer_urls:
        return name, ",".join(recorded.peer_urls[name])
    return name, "" if _is_given("listen_peer_urls") else ",".join(urls)


def _is_given(option: str) -> bool:
    return click.get_current_context().get_parameter_source(option) is not click.core.ParameterSource.DEFAULT


def _take_name(config: Config, listed_urls: Mapping[str, tuple[str, ...]]) -> None:
    """Gives --name to the member in the directory if it is the only one of its store. Forcing does that itself."""
    data_dir = config.data_dir
    if forced_cluster.is_due(data_dir, has_flag=config.forces_new_cluster):
        return
    if len(listed_urls) > 1 and has_restored_data(data_dir) and not forced_cluster.had_flag(data_dir):
        return  # It was restored under another name, and founds a store with the members in its flags.
    with exit_with_message_on_error(StartError):
        rename_sole_member(data_dir, config.name, listed_urls)


def _build_member(config: Config) -> Member:
    """Creates the member, and connects it to the faults of `minik8s fault`, if they are enabled."""
    faults = current_faults()
    with exit_with_message_on_error(StartError):
        member = Member(
            config, clock=SystemClock(), rng=ids.system_random(), slow_disk=faults.wait_for_disk if faults else None
        )
    if faults:
        faults.on_damage = member.damage_state
    return member


def tune_garbage_collector() -> None:
    """Makes collections rare. Keys never form cycles, but a collection visits all of them, and blocks the process."""
    gc.freeze()
    gc.set_threshold(*_COLLECTIONS)


def parse_retention(mode: str, text: str) -> Retention | None:
    """Parses --auto-compaction-retention.

    As in etcd, a bare number means hours in periodic mode, and 0 disables compaction.
    """
    name = "--auto-compaction-retention"
    if text.isdigit():
        amount = float(text) * (3600 if mode == "periodic" else 1)
    elif mode == "periodic":
        amount = DURATION.convert(text, None, None)
    else:
        raise click.UsageError(f"{name} must be a number of revisions with --auto-compaction-mode=revision")
    return Retention(mode, amount) if amount else None


def _refuse_variables_of_etcd() -> None:
    """Raises UsageError for a variable that would configure etcd, unless its flag is given."""
    context = click.get_current_context()
    sources = {flag: context.get_parameter_source(flag.replace("-", "_")) for flag in VARIABLES.values()}
    given = {flag for flag, source in sources.items() if source is click.core.ParameterSource.COMMANDLINE}
    if names := sorted(name for name, flag in VARIABLES.items() if os.environ.get(name) and flag not in given):
        raise click.UsageError(
            f"minik8s store does not read {', '.join(names)}: use flags and unset these variables, or run the etcd of "
            "`minik8s envtest --etcd`"
        )


def _client_tls(
    urls: tuple[str, ...], cert: Path | None, key: Path | None, authority: Path | None, *, names_users: bool
) -> Identity | TlsPolicy | None:
    """Returns how clients are served: an Identity if their certificates name users, and None for http URLs."""
    if not _is_https(urls):
        return None
    if not (cert and key):
        raise click.UsageError(f"{urls[0]} needs --cert-file and --key-file")
    if not names_users:
        files = cert, key
        return TlsPolicy(serving_files=files, dialling_files=files, ca_file=authority, verifies_clients=bool(authority))
    if not authority:
        raise click.UsageError("--client-cert-auth needs --trusted-ca-file")
    return Identity(cert, key, authority)


def _peer_identity(
    urls: tuple[str, ...], cert: Path | None, key: Path | None, authority: Path | None
) -> Identity | None:
    """Returns the certificates for https URLs; None for http URLs."""
    if not _is_https(urls):
        return None
    if not (cert and key and authority):
        raise click.UsageError(f"{urls[0]} needs --peer-cert-file, --peer-key-file and --peer-trusted-ca-file")
    return Identity(cert, key, authority)


def _is_https(urls: tuple[str, ...]) -> bool:
    schemes = {url.partition(":")[0] for url in urls}
    if len(schemes) > 1:
        raise click.UsageError(f"{', '.join(urls)}: use https for all or for none")
    return schemes != {"http"}
