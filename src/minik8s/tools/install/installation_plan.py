"""Plans the installation of an operator: the objects to apply, and the programs that replace its containers. Pure.

The Services of a replaced container lose their selector. They get endpoints that lead to the program, so webhooks keep
their Service, and certificates their names.
"""

import copy
import re
from collections.abc import Iterator, Sequence
from itertools import zip_longest

import msgspec

from minik8s.api.documents import Document
from minik8s.tools.install.container_replacement import (
    WorkloadContainer,
    all_containers,
    command_line,
    containers_replaced_by,
)
from minik8s.tools.install.dockerfile import ImageContent
from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.manifest_lookup import (
    binding_subjects,
    is_service,
    namespace_and_name,
    of_kind,
    services_called_by_apiserver,
    workloads,
)

_NAMESPACE = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?")


class ReplacedServicePort(msgspec.Struct, frozen=True):
    """A port of a Service that leads to a replaced container."""

    service: str
    name: str
    target: int  # on which the program listens
    is_webhook: bool


class ReplacedContainer(msgspec.Struct, frozen=True):
    """A container of the manifests, and the command that runs in its place."""

    kind: str  # of its workload
    namespace: str
    workload: str
    name: str
    service_account: str
    command: tuple[str, ...]  # `$(VARIABLE)` is not expanded yet
    ports: tuple[ReplacedServicePort, ...] = ()
    has_probe: bool = False  # whether its readiness probe makes an HTTP request
    image: ImageContent | None = None  # by the project's Dockerfile

    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.workload}"

    @property
    def has_fixed_ports(self) -> bool:
        """Whether the program must listen on a port that its manifests name, for webhooks or its readiness probe."""
        return self.has_probe or self.serves_webhooks

    @property
    def serves_webhooks(self) -> bool:
        """Whether the manifests send webhooks to the program."""
        return any(port.is_webhook for port in self.ports)

    @property
    def user(self) -> str:
        """The user of the program's requests."""
        return f"system:serviceaccount:{self.namespace}:{self.service_account}"


class InstallationPlan(msgspec.Struct, frozen=True):
    """The objects of an operator, and its containers that programs of this machine replace."""

    documents: Sequence[Document]
    namespace: str = "default"  # for objects that name none
    containers: Sequence[ReplacedContainer] = ()
    has_host_network: bool = False  # whether the programs must share the network of this machine
    unserved: Sequence[str] = ()  # the Services of webhooks that no program serves


def plan_installation(
    documents: Sequence[Document],
    programs: Sequence[Sequence[str]],
    *,
    namespace: str = "default",
    deployments: Sequence[str] = (),
    has_host_network: bool = False,
) -> InstallationPlan:
    """Plan an installation. `deployments`: what each of the first programs replaces. Raises InstallError."""
    if len(deployments) > len(programs):
        raise InstallError(f"--deployment {deployments[-1]} needs a program that replaces it, after `--`")
    try:
        return _build_installation(copy.deepcopy([*documents]), programs, namespace, deployments, has_host_network)
    except (KeyError, TypeError, AttributeError) as error:
        raise InstallError(f"a field of the manifests is missing or has the wrong type: {error}") from error


def _build_installation(
    documents: list[Document],
    programs: Sequence[Sequence[str]],
    namespace: str,
    deployments: Sequence[str],
    has_host_network: bool,
) -> InstallationPlan:
    if namespace == "default":
        namespace = _intended_namespace(documents) or namespace
    _complete_subjects(documents, namespace)
    replacements = _assign_programs(all_containers(documents), programs, deployments)
    replaced = [container for container, _ in replacements]

    ports, unserved = _redirect_services(documents, replaced, namespace)
    containers = [
        _replaced_container(container, program, namespace, ports[str(container)]) for container, program in replacements
    ]
    return InstallationPlan(documents, namespace, containers, has_host_network, unserved)


def _redirect_services(
    documents: Sequence[Document], replaced: Sequence[WorkloadContainer], namespace: str
) -> tuple[dict[str, list[ReplacedServicePort]], list[str]]:
    """Remove the selector of each Service that leads to a replaced container.

    Returns the ports of these Services by `str(container)`, and `NAMESPACE/NAME` of the Services that the API server
    calls at a port which no program serves.
    """
    unserved_ports = services_called_by_apiserver(documents)
    ports: dict[str, list[ReplacedServicePort]] = {str(container): [] for container in replaced}
    for service in filter(is_service, documents):
        service_namespace, name = namespace_and_name(service, namespace)
        selected = [
            container for container in replaced if _service_selects_workload(service, container.workload, namespace)
        ]
        if not selected:
            continue
        for container, port, target in _service_target_ports(service, selected):
            key = (service_namespace, name, port["port"])
            is_webhook = key in unserved_ports
            unserved_ports.discard(key)
            ports[str(container)].append(ReplacedServicePort(name, port.get("name") or "", target, is_webhook))
            service["spec"].pop("selector", None)
    return ports, sorted({f"{service_namespace}/{name}" for service_namespace, name, _ in unserved_ports})


def _assign_programs(
    containers: list[WorkloadContainer], programs: Sequence[Sequence[str]], deployments: Sequence[str]
) -> list[tuple[WorkloadContainer, Sequence[str]]]:
    """Return each container that a program replaces, with that program. The first program chooses first."""
    replacements = []
    for program, deployment in zip_longest(programs, deployments, fillvalue=""):
        replaced = containers_replaced_by(program, containers, deployment)
        replacements += [(container, program) for container in replaced]
        containers = [container for container in containers if container not in replaced]
    return replacements


def _subjects_without_account_namespace(documents: Sequence[Document]) -> list[Document]:
    """Return the subjects of bindings that name a ServiceAccount which the manifests leave to `kubectl -n`."""
    accounts = [account["metadata"] for account in of_kind(documents, "ServiceAccount")]
    names = {account["name"] for account in accounts if not account.get("namespace")}
    subjects = binding_subjects(documents)
    return [subject for subject in subjects if subject.get("kind") == "ServiceAccount" and subject.get("name") in names]


def _intended_namespace(documents: Sequence[Document]) -> str:
    """Return the namespace in which the bindings of a base expect its objects; empty if they name none or several."""
    named = {subject.get("namespace") or "" for subject in _subjects_without_account_namespace(documents)}
    bindings = [binding for binding in of_kind(documents, "RoleBinding") if not binding["metadata"].get("namespace")]
    bound = {subject.get("namespace") or "" for binding in bindings for subject in binding.get("subjects") or ()}
    named |= bound & {workload["metadata"].get("namespace") for workload in workloads(documents)}
    valid = [name for name in named if _NAMESPACE.fullmatch(name)]
    return valid[0] if len(valid) == 1 else ""


def _complete_subjects(documents: Sequence[Document], namespace: str) -> None:
    """Fill in the namespace that an overlay, or the user in place of `REPLACE_NAMESPACE`, would give these subjects."""
    for subject in _subjects_without_account_namespace(documents):
        if not _NAMESPACE.fullmatch(subject.get("namespace") or ""):
            subject["namespace"] = namespace


def _replaced_container(
    original: WorkloadContainer, program: Sequence[str], default_namespace: str, ports: Sequence[ReplacedServicePort]
) -> ReplacedContainer:
    namespace, workload = namespace_and_name(original.workload, default_namespace)
    return ReplacedContainer(
        kind=original.workload["kind"],
        namespace=namespace,
        workload=workload,
        name=original.container["name"],
        service_account=original.service_account,
        command=tuple(command_line(program, original.container)),
        ports=tuple(ports),
        has_probe="httpGet" in (original.container.get("readinessProbe") or {}),
    )


def _service_selects_workload(service: Document, workload: Document, namespace: str) -> bool:
    selector = service["spec"].get("selector")
    labels = workload["spec"]["template"]["metadata"].get("labels") or {}
    is_same_namespace = namespace_and_name(service, namespace)[0] == namespace_and_name(workload, namespace)[0]
    return bool(selector) and is_same_namespace and selector.items() <= labels.items()


def _service_target_ports(
    service: Document, selected: Sequence[WorkloadContainer]
) -> Iterator[tuple[WorkloadContainer, Document, int]]:
    """Yield each TCP port of a Service that leads to one of these containers, with the container and its port."""
    for port in service["spec"].get("ports") or ():
        container, number = _receiver_of(port.get("targetPort") or port["port"], selected)
        if container in selected and isinstance(number, int) and (port.get("protocol") or "TCP") == "TCP":
            yield container, port, number


def _receiver_of(target: int | str, selected: Sequence[WorkloadContainer]) -> tuple[WorkloadContainer, int | str]:
    """Return the container of these pods that declares a port, with its number; or else the likeliest selected one."""
    for neighbour in all_containers(container.workload for container in selected):
        for declared in neighbour.container.get("ports") or ():
            if target in (declared.get("name"), declared["containerPort"]):
                return neighbour, declared["containerPort"]
    return max(selected, key=lambda container: "webhook" in container.container["name"]), target
