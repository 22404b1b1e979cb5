"""Adds the injected faults that last to the answers of `minik8s why`. The API does not show them."""

from urllib.parse import urlsplit

import msgspec

from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.record_files import ClusterError, list_cluster_names
from minik8s.cluster.processes.lasting_faults import LastingFault, read_lasting_faults
from minik8s.kit.process.advice import find_default_data_directory
from minik8s.tools.why.diagnosis import DetailsTable, Diagnosis


def find_lasting_faults(api_address: str) -> list[LastingFault]:
    """Returns the faults of the cluster in the data directory whose API has this HOST:PORT."""
    data_directory = find_default_data_directory()
    if data_directory is None:
        return []
    faults = []
    for name in list_cluster_names(data_directory):
        try:
            cluster = load_cluster(data_directory / name)
        except ClusterError:  # It need not be the cluster in question.
            continue
        if cluster and urlsplit(cluster.api_url).netloc == api_address:
            faults += read_lasting_faults(data_directory / name)
    return faults


def with_lasting_faults(diagnosis: Diagnosis, faults: list[LastingFault]) -> Diagnosis:
    """Returns the answer with a table of the faults. Unless its cause is sure, the advice is to end them first."""
    if not faults:
        return diagnosis
    rows = tuple((fault.description, str(fault.pid)) for fault in faults)
    diagnosis = diagnosis.with_details(DetailsTable("Injected faults that last", ("FAULT", "HELD BY PROCESS"), rows))

    has_sure_fix = diagnosis.fix is not None and not diagnosis.assumption
    if diagnosis.is_healthy or diagnosis.is_hint or has_sure_fix:
        return diagnosis
    otherwise = f" If the problem remains: {diagnosis.advice}" if diagnosis.advice else ""
    return msgspec.structs.replace(diagnosis, advice=describe_lasting_faults(faults) + otherwise)


def describe_lasting_faults(faults: list[LastingFault]) -> str:
    """Returns sentences that name the faults, and say how to end them."""
    descriptions = "; ".join(fault.description for fault in faults)
    pids = ", ".join(dict.fromkeys(str(fault.pid) for fault in faults))
    return (
        f"An injected fault may be the cause: {descriptions}. "
        f"End it first, as with Ctrl-C in the terminal of `minik8s fault` (process {pids})."
    )
