"""`minik8s backup`: saves a whole cluster in one file, once or at an interval."""

import functools
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path

import click

from minik8s.cli.options.cluster_selection import cluster_flags, select_cluster_directory
from minik8s.cli.options.option_types import DURATION, FILE, exit_with_message_on_error
from minik8s.cluster.backups import backup, bound_claims
from minik8s.cluster.backups.archive import ArchiveError
from minik8s.cluster.backups.volumes import VolumesError
from minik8s.cluster.clients.store_members import StoreCallError
from minik8s.cluster.directory.cluster import ClusterError, load_cluster
from minik8s.cluster.processes.supervisor_state import is_running
from minik8s.kit.process.advice import advised_command
from minik8s.kit.time.clock import SystemClock

BACKUP_ERRORS = (ArchiveError, StoreCallError, ClusterError, VolumesError)


def read_passphrase_file(ctx: click.Context, param: click.Parameter, value: Path | None) -> str:
    """Callback for --passphrase-file: returns the text of the file without the line breaks at its end."""
    if value is None:
        return ""
    try:
        text = value.read_text().rstrip("\r\n")
    except (OSError, UnicodeDecodeError) as error:
        raise click.BadParameter(f"{value} cannot be read as text: {error}") from error
    if not text:
        raise click.BadParameter(f"{value} is empty")
    return text


@click.command()
@click.argument("file", type=click.Path(path_type=Path))
@cluster_flags
@click.option(
    "--volumes",
    "has_volumes",
    is_flag=True,
    help="Include the data of the PersistentVolumes that the cluster has created on this machine. Pods may write "
    "meanwhile, so files of a volume can be from different moments, except on disks of the driver disks.minik8s.io. "
    "Refused with --check.  [default: the backup contains no data of volumes]",
)
@click.option(
    "--passphrase-file",
    "secret",
    type=FILE,
    callback=read_passphrase_file,
    help="File with the passphrase that encrypts the backup. Line breaks at its end are ignored. `minik8s restore` "
    "needs the same passphrase. With --check, the passphrase that decrypts the backup.  [default: the backup is not "
    "encrypted, and whoever can read it has the cluster's keys and Secrets]",
)
@click.option(
    "--every",
    "every_s",
    type=DURATION,
    help="Keep running until Ctrl-C: make a backup at once, and then at this interval, such as 1h. If a backup fails, "
    "the error is printed, and the next one is made on time. FILE must be an existing directory. Refused with "
    "--check.  [default: make one backup]",
)
@click.option(
    "--keep",
    type=click.IntRange(1),
    help="Number of backups of this cluster to keep in the directory FILE, which must exist. After each backup, older "
    "ones there are deleted, also those of earlier commands. Refused with --check.  [default: keep all]",
)
@click.option(
    "--check",
    "only_check",
    is_flag=True,
    help="Do not make a backup. Read the existing backup FILE completely, verify it, and print a summary. If "
    "it is damaged, the command fails. No cluster is needed.  [default: make a backup]",
)
def command(
    file: Path,
    name: str | None,
    data_dir: Path | None,
    has_volumes: bool,
    secret: str,
    every_s: float | None,
    keep: int | None,
    only_check: bool,
) -> None:
    """Save a whole running cluster in FILE: its store, CA keys and settings. `minik8s restore` restores it.

    The backup is consistent, although clients may write meanwhile. FILE appears, or is replaced, after the
    backup was written and verified. Keep it safe: it contains the cluster's keys and Secrets. If FILE is an existing
    directory, the backup is a new file in it, named after the cluster and the time.

    \b
    minik8s backup cluster.backup
    minik8s backup /var/backups --every 1h --keep 24
    minik8s backup --check cluster.backup
    """
    from minik8s.store.backups import restore_member_data

    if only_check:
        if has_volumes or every_s is not None or keep:
            raise click.UsageError("--check cannot be used with --volumes, --every or --keep")
        with exit_with_message_on_error(*BACKUP_ERRORS):
            click.echo(backup.verify_backup(file, restore_member_data.check_backup, secret))
        return
    if (every_s is not None or keep) and not file.is_dir():
        raise click.UsageError(f"--every and --keep need a directory, but {file} is not one")
    if every_s == 0:
        raise click.UsageError("--every must be longer than 0s")

    # Chosen once: a later backup must not be that of another cluster.
    chosen = functools.cache(lambda: select_cluster_directory(name, data_dir))

    def save() -> None:
        directory = select_cluster_directory(chosen().name, data_dir)
        cluster = load_cluster(directory)
        if cluster is None:
            raise ClusterError(
                f"{directory.name} is a node without a control plane: run this command on a control plane machine"
            )
        if not is_running(directory):
            raise ClusterError(
                f"cluster {cluster.name} is not running: start it with {advised_command(directory, 'up')}"
            )
        # On SIGTERM, exit by an exception, so that incomplete files are deleted.
        signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))
        is_one_of_many = file.is_dir()
        target = file / backup.backup_file_name(cluster.name, SystemClock().now_s()) if is_one_of_many else file
        summary = backup.save_backup(
            cluster, directory, target, restore_member_data.check_backup, passphrase=secret, has_volumes=has_volumes
        )
        click.echo(f"{target}: {summary}; {'encrypted' if secret else 'not encrypted'}, readable by its owner only")
        volumes = [*directory.glob("volumes/*"), *directory.glob("disks/volumes/[!.]*")]
        if volumes and not has_volumes:
            click.echo(f"the data of {len(volumes)} volumes is not included: use --volumes to add it", err=True)
        if summary.foreign_claims:
            claims = bound_claims.join_claim_names(summary.foreign_claims)
            click.echo(f"warning: the data of these claims is not in {directory}, and not included: {claims}", err=True)
        if keep:
            names = [path.name for path in file.iterdir()]
            # Another command may have made a later backup meanwhile. Both must agree which is the newest.
            newest = max(target.name, backup.backup_file_name(cluster.name, SystemClock().now_s()))
            for old in backup.backups_to_delete(names, cluster.name, keep, newest):
                (file / old).unlink(missing_ok=True)

    while every_s is not None:
        begun_s = SystemClock().monotonic_s()
        try:
            with exit_with_message_on_error(*BACKUP_ERRORS):
                save()
        except click.ClickException as error:
            error.show()  # Continue: the next backup may succeed.
        with suppress(ValueError):
            time.sleep(every_s - (SystemClock().monotonic_s() - begun_s))
    with exit_with_message_on_error(*BACKUP_ERRORS):
        save()
