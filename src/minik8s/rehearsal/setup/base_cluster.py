"""Starts the cluster from which all runs of a rehearsal are forked: it has nodes and definitions, but no source."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

from minik8s.api.kinds import ALL
from minik8s.api.nodes.simulation import DISKS
from minik8s.cluster.clients.api import ApiClient
from minik8s.cluster.plan import copies
from minik8s.cluster_copy.copy_plan import CopyNote, CopyPlan
from minik8s.harness.cluster_setup import ClusterSetup
from minik8s.harness.preparation import prepare
from minik8s.install import apply_objects
from minik8s.install.helm_charts import api_versions_of
from minik8s.kubectl.connection.discovery import DiscoveredResource
from minik8s.rehearsal.errors import RehearsalError
from minik8s.rehearsal.observation.cluster_state import Document
from minik8s.rehearsal.setup.source import RenderedVersions, SourceVersions
from minik8s.rehearsal.setup.versions import ServedKinds, TargetOfSource, definitions_of
from minik8s.testing.cluster import Cluster
from minik8s.testing.cluster_handle import KubectlError
from minik8s.testing.fault_injection import Fork
from minik8s.testing.snapshots import ClusterSnapshot

_SETTINGS = {
    "nodes.missing": "ignore",  # Hooks, operators and users create the Secrets that a chart lacks.
    "nodes.startup-seconds": "30",  # A new node must pull the image first.
    "nodes.node-status-report-frequency": "24h",  # Otherwise each long skip would rewrite all Nodes.
    "apiserver.enable-priority-and-fairness": "false",  # No client competes with the rehearsal.
}
# The Endpoints controller would make a tenth of all writes. Verdicts and webhooks only read EndpointSlices.
_COPY_SETTINGS = {"controllers.controllers": f"{copies.FLAGS['controllers.controllers']},-endpoints"}


class BaseCluster(NamedTuple):
    """The snapshot of the cluster without the source, and the source as this cluster can take it."""

    snapshot: ClusterSnapshot[Fork]
    served: ServedKinds
    versions: SourceVersions
    differences: Sequence[CopyNote] = ()
    """What the controllers of a copy have changed by themselves."""


@contextmanager
def base_cluster(
    rendered: RenderedVersions, nodes: Sequence[Document], operator: ClusterSetup, copy: CopyPlan | None = None
) -> Iterator[BaseCluster]:
    """Start the snapshot for the block. Raises RehearsalError, InstallError, CopyError.

    `operator` has what is installed first. With `copy`, the cluster is not empty, but the copy of another one.
    """
    sources = [source for source, _ in rendered.sources]
    with ExitStack() as stack:
        with _new_cluster(dict(operator.extra_config), copy) as cluster:
            api = apply_objects.admin_client(cluster)
            for node in nodes:
                _create(api, "/api/v1/nodes", node)
            create_missing_namespace(api, rendered.namespace)
            try:
                apply_objects.apply(cluster, definitions_of(sources), rendered.namespace)
            except KubectlError as error:
                message = str(error).partition("--filename=-: ")[2] or error
                raise RehearsalError(f"the cluster refuses a CustomResourceDefinition: {message}") from error
            prepare(cluster, operator)
            defined = {name for name in api_versions_of(definitions_of(sources)) if name.count("/") == 1}
            served = _discover(api, {each["apiVersion"] for source in sources for each in source.objects} | defined)
            classes = api.get("/apis/storage.k8s.io/v1/storageclasses", apply_objects.REQUEST_S)["items"]
            given = [each["metadata"]["name"] for each in classes if each["provisioner"] != DISKS]
            target = TargetOfSource(served, given, bool(operator.programs), "scheduler.config" in operator.extra_config)
            versions = rendered.prepared(target, Path(cluster.kubeconfig))
            saved = stack.enter_context(cluster.snapshot().saved())
        yield BaseCluster(stack.enter_context(saved), served, versions, cluster.differences if copy else ())


def create_missing_namespace(api: ApiClient, name: str) -> None:
    """Raises RehearsalError. The policies of a copy could refuse the attempt to create a namespace that exists."""
    status, _ = api.send("GET", f"/api/v1/namespaces/{quote(name, safe='')}", None, apply_objects.REQUEST_S)
    if status != 200:
        _create(api, "/api/v1/namespaces", {"kind": "Namespace", "metadata": {"name": name}})


def _new_cluster(settings: dict[str, str], copy: CopyPlan | None) -> Cluster:
    if copy:
        return Cluster.copy_of(copy, extra_config=_COPY_SETTINGS | settings)
    return Cluster(
        stores=1,
        apiservers=1,
        nodes=0,
        engine="fake",
        simulation="realistic",
        pod_lifecycle="short",
        extra_config=_SETTINGS | settings,
    )


def _create(api: ApiClient, path: str, document: Document) -> None:
    status, response = api.send("POST", path, {"apiVersion": "v1"} | document, apply_objects.REQUEST_S)
    is_existing_namespace = status == 409 and document["kind"] == "Namespace"
    if status != 201 and not is_existing_namespace:
        raise RehearsalError(f"the cluster refuses the {document['kind']}: {response.get('message')}")


def _discover(api: ApiClient, api_versions: set[str]) -> ServedKinds:
    """Return the kinds that the cluster serves in some API versions, and in the built-in ones."""
    served = {}
    for api_version in {*api_versions, *(version for version, _ in ALL)}:
        group, _, version = api_version.rpartition("/")
        path = f"/apis/{api_version}" if group else f"/api/{version}"
        status, response = api.send("GET", path, None, apply_objects.REQUEST_S)
        for each in response["resources"] if status == 200 else ():
            if "/" not in each["name"]:
                resource = DiscoveredResource(group, version, each["kind"], each["name"], "", each["namespaced"])
                served[api_version, each["kind"]] = resource
    return served
