"""Finds out why a pod has no node, and which changes make a node accept it.

It runs the scheduler's plugins for each node, and tries changes until a node accepts the pod.
"""

import copy
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import Any, cast

import msgspec

from minik8s.api.core_v1 import Namespace, Node, PersistentVolume, PersistentVolumeClaim, Pod, Service
from minik8s.api.documents import (
    Document,
    controller_of,
    is_active,
    is_ready,
    is_terminating,
    name_of,
    namespace_of,
    node_of,
    status_of,
)
from minik8s.api.patches.json_patch import apply_json_patch
from minik8s.api.resource_v1 import DeviceClass, DeviceTaintRule, ResourceClaim, ResourceSlice
from minik8s.api.storage_v1 import CSIDriver, CSINode, CSIStorageCapacity, StorageClass, VolumeAttachment
from minik8s.client.client import Client
from minik8s.control.scheduler.config.parsing import DEFAULT_NAME, with_defaults
from minik8s.control.scheduler.config.schema import Configuration
from minik8s.control.scheduler.node_fit_explanations import NodeFitResult, fit_results_per_node
from minik8s.control.scheduler.plugins import (
    dynamicresources,
    hostpathties,
    nodeaffinity,
    podtopologyspread,
    volumebinding,
    volumezone,
)
from minik8s.control.scheduler.plugins.nodevolumelimits import AttachedVolumes
from minik8s.control.scheduler.plugins.volumebinding import StorageObjects
from minik8s.control.scheduler.pod_info import PodInfo, pod_info
from minik8s.control.scheduler.profile import Profile, build_profiles
from minik8s.control.scheduler.scheduling_cycle import Filter
from minik8s.control.scheduler.snapshot import NodeInfo, Snapshot, build_snapshot
from minik8s.tools.why.answers.diagnosis import (
    DetailsTable,
    Diagnosis,
    ShellCommand,
    json_patch_command,
    object_command,
    unknown_diagnosis,
)
from minik8s.tools.why.objects.cluster_objects import (
    ClusterObjects,
    condition_or_empty,
    display_name,
    namespaced_name,
    owned_by,
    owned_by_any,
    to_model,
)
from minik8s.tools.why.objects.pod_template import PodTemplate, template_of
from minik8s.tools.why.objects.previous_revision import replicasets_of
from minik8s.tools.why.objects.spec_edits import FieldEdit, patch_operations
from minik8s.tools.why.scheduling.node_remedies import (
    FIELDS_OF_PLUGINS,
    STATE_TAINTS,
    NodeRejection,
    SchedulingRemedy,
    find_remedy,
)
from minik8s.tools.why.scheduling.nodes import diagnose_node
from minik8s.tools.why.storage.volume_attachments import UNTIE_ADVICE, diagnose_tie, volume_locations
from minik8s.tools.why.storage.volume_claims import diagnose_claims_of, diagnose_refused_claims_of
lazy from minik8s.tools.why.scheduling.devices import evaluate_device_placement

_CHANGES_MAX = 4
_TRIED_MAX = 10
_SEE_NODES = "See the reason for each node below."
_DEVICES = ("resourceclaims.resource.k8s.io", "resourceslices.resource.k8s.io", "deviceclasses.resource.k8s.io")
_TAINT_RULES = "devicetaintrules.resource.k8s.io"
_STORAGE = {
    "persistentvolumeclaims": PersistentVolumeClaim,
    "persistentvolumes": PersistentVolume,
    "storageclasses.storage.k8s.io": StorageClass,
    "csidrivers.storage.k8s.io": CSIDriver,
    "csistoragecapacities.storage.k8s.io": CSIStorageCapacity,
}


class SchedulerSimulation(msgspec.Struct, frozen=True):
    """The nodes, pods and volumes of a cluster, on which the scheduler's plugins are run to explain their results."""

    snapshot: Snapshot
    storage: StorageObjects
    attached: AttachedVolumes
    devices: Mapping[str, Filter]  # for the pod's ResourceClaims
    nodes: Mapping[str, Document]
    with_classes: Callable[[PodInfo], PodInfo] = lambda info: info

    def evaluate_nodes(self, pod: Document, node: Document | None = None) -> list[NodeFitResult]:
        """Returns the scheduler's results for all nodes, or for one node as it would be after a change."""
        model = to_model(pod, Pod)
        if node is None:
            return self._run_plugins(model)
        name = name_of(node)
        self.snapshot.set_node(to_model(node, Node))
        try:
            return self._run_plugins(model, [self.snapshot.node(name)])
        finally:
            self.snapshot.set_node(to_model(self.nodes[name], Node))

    def fits_without_other_pod(self, pod: Document, other: Document) -> bool:
        """Whether a node accepts the pod once another pod has left."""
        self.snapshot.delete_pod(other["metadata"]["uid"])
        try:
            return any(not result.plugin for result in self.evaluate_nodes(pod))
        finally:
            self.snapshot.set_pod(to_model(other, Pod))

    def fits_once_node_is_back(self, pod: Document, name: str, leaving: Sequence[Document]) -> bool:
        """Whether a cordoned or lost node accepts the pod once it is in service again, and these pods have left."""
        spec = self.nodes[name].get("spec") or {}
        taints = [taint for taint in spec.get("taints") or () if not taint["key"].startswith(STATE_TAINTS)]
        for other in leaving:
            self.snapshot.delete_pod(other["metadata"]["uid"])
        try:
            (result,) = self.evaluate_nodes(pod, self.nodes[name] | {"spec": {"taints": taints}})
            return not result.plugin
        finally:
            for other in leaving:
                self.snapshot.set_pod(to_model(other, Pod))

    def _run_plugins(self, pod: Pod, nodes: Sequence[NodeInfo] | None = None) -> list[NodeFitResult]:
        return fit_results_per_node(
            pod,
            self.snapshot,
            _default_profile(),
            storage=self.storage,
            attached=self.attached,
            devices=self.devices,
            nodes=nodes,
            with_classes=self.with_classes,
        )


def diagnose_unscheduled(pod: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why a pod has no node."""
    spec = pod["spec"]
    subject = display_name(pod)
    scheduled = condition_or_empty(pod, "PodScheduled")
    if gates := spec.get("schedulingGates"):
        names = ", ".join(gate["name"] for gate in gates)
        fix = json_patch_command("pod", pod, [{"op": "remove", "path": "/spec/schedulingGates"}])
        why = f"{subject} is pending: its scheduling gate {names} has not been removed"
        return Diagnosis(why, fix, assumption="the pod need not wait for the controller of the gate")
    if (scheduler := spec.get("schedulerName", DEFAULT_NAME)) != DEFAULT_NAME:
        if scheduled:
            why = f"{subject} is pending: {scheduled.get('message')}"
            return Diagnosis(why, advice=f"The scheduler {scheduler} reports this. Its rules are not known here.")
        why = f"{subject} is pending: the scheduler {scheduler} has not tried it"
        change = template_of(pod, objects).change_command([FieldEdit(("schedulerName",), DEFAULT_NAME)], pod)
        return Diagnosis(why, change, assumption="the cluster has no such scheduler")
    needed: dict[str, Sequence[str]] = {"nodes and pods": ("nodes", "pods")}
    if spec.get("resourceClaims"):
        needed["devices"] = _DEVICES
    for name, resources in needed.items():
        if not all(map(objects.is_readable, resources)):
            why = f"{subject} is pending: {scheduled.get('message') or 'the scheduler has not tried it yet'}"
            return Diagnosis(why, advice=f"You may not list all {name}, so there is no reason for each node.")
    if not objects.list_objects("nodes"):
        return Diagnosis(f"{subject} is pending: the cluster has no nodes", advice="Add a node to the cluster.")
    scheduling = _build_simulation(pod, objects)
    results = scheduling.evaluate_nodes(pod)
    diagnosis = _diagnose_no_fitting_node(pod, scheduling, results, objects)
    return diagnosis.with_details(_node_table(results))


def _diagnose_no_fitting_node(
    pod: Document, scheduling: SchedulerSimulation, results: Sequence[NodeFitResult], objects: ClusterObjects
) -> Diagnosis:
    subject = display_name(pod)
    if any(not result.plugin for result in results):
        return _diagnose_fitting_pod(pod, results[0].node, objects)
    if nominated := status_of(pod).get("nominatedNodeName"):
        return unknown_diagnosis(f"{subject} waits until the pods that it replaces have left the node {nominated}")
    if volume := diagnose_claims_of(pod, objects):
        return volume.with_subject(f"{subject} is pending")
    if template_name := _missing_claim_template(pod, objects):
        why = f"{subject} is pending: the ResourceClaimTemplate {template_name} does not exist"
        return Diagnosis(why, advice="Create it. The pod then gets its ResourceClaim.")
    if rollout := _diagnose_rollout(pod, scheduling, results, objects):
        return rollout.with_subject(f"{subject} is pending")
    if any(result.plugin == hostpathties.NAME for result in results) and (tie := diagnose_tie(pod, objects)):
        return tie.with_subject(f"{subject} is pending")
    return _diagnose_obstacles(pod, scheduling, results, objects)


def _diagnose_obstacles(
    pod: Document, scheduling: SchedulerSimulation, results: Sequence[NodeFitResult], objects: ClusterObjects
) -> Diagnosis:
    """Returns why the nodes reject a pod that waits for nothing else, and the fewest changes that help."""
    subject = display_name(pod)
    # A pod of a DaemonSet is meant for one node.
    results = [result for result in results if result.reasons != nodeaffinity.NOT_NAMED] or results
    has_volume_conflict = any(
        result.plugin in (volumebinding.NAME, volumezone.NAME, hostpathties.NAME) for result in results
    )
    if has_volume_conflict and (locations := volume_locations(pod, objects)):
        subject = f"{subject} ({locations})"
    if waiting := _diagnose_unavailable_nodes(pod, scheduling, results, objects):
        return msgspec.structs.replace(waiting, cause=f"{subject} is pending: it {waiting.cause}")
    plans = {}
    for result in _representative_node_results(results):
        if plan := _plan_remedies(pod, scheduling, result, objects):
            plans[result.node] = plan
    if not plans:
        return _diagnose_without_remedy(subject, scheduling, results, objects)
    name = min(plans, key=lambda node: (plans[node][0].is_fewer_pods, len(plans[node])))
    plan = plans[name]
    fix = _command_for_remedy_plan(pod, plan, objects)
    assumptions = ("fewer pods are enough" if step.is_fewer_pods else step.assumption for step in plan)
    assumption = ", and ".join(dict.fromkeys(filter(None, assumptions)))
    obstacles = _describe_obstacles(name, plan, results)
    diagnosis = Diagnosis(f"{subject} is pending: {obstacles}", fix, "" if fix else _SEE_NODES, assumption=assumption)
    (plugin,) = (result.plugin for result in results if result.node == name)
    fields = ["replicas"] if plan[0].is_fewer_pods else []
    return diagnosis.with_origin(("obstacles", "", obstacles)).with_named(*fields, *FIELDS_OF_PLUGINS.get(plugin, ()))


def _diagnose_fitting_pod(pod: Document, node_name: str, objects: ClusterObjects) -> Diagnosis:
    """Returns why a pod is pending although a node accepts it."""
    subject = f"{display_name(pod)} is pending"
    scheduled = condition_or_empty(pod, "PodScheduled")
    # The scheduler nominates the node of a pod while it waits for the pod's volumes.
    if status_of(pod).get("nominatedNodeName") and (volume := diagnose_claims_of(pod, objects)):
        return volume.with_subject(subject)
    if scheduled.get("reason") == "SchedulerError":
        if refusal := diagnose_refused_claims_of(pod, objects):
            return refusal.with_subject(subject)
        return Diagnosis(f"{subject}: {scheduled.get('message')}", advice="The scheduler tries it again.")
    if not scheduled:
        state = f"{subject}: the scheduler has not tried it, though it fits on {node_name}"
        return unknown_diagnosis(state, "Check whether the scheduler is running.")
    return unknown_diagnosis(f"{subject}, though the default plugins accept it on {node_name}")


def _describe_obstacles(node_name: str, plan: Sequence[SchedulingRemedy], results: Sequence[NodeFitResult]) -> str:
    """Returns what keeps a pod from the node that is easiest to get, and counts the reasons of the other nodes."""
    (reasons,) = (tuple(result.reasons) for result in results if result.node == node_name)
    different = [result for result in results if tuple(result.reasons) != reasons]
    text = f"node {node_name} "
    if len(results) > 1:
        text += f"({len(results) - len(different)} of {len(results)} nodes are alike) "
    text += " and ".join(dict.fromkeys(step.reason for step in plan))
    if counts := _format_reason_counts(different):
        text += f"; of the others, {counts}"
    return text


def _diagnose_unavailable_nodes(
    pod: Document, scheduling: SchedulerSimulation, results: Sequence[NodeFitResult], objects: ClusterObjects
) -> Diagnosis | None:
    """Returns the answer if the pod fits on nodes that are cordoned or lost. Its spec is then not at fault."""
    names = [result.node for result in results if _is_out_of_service(scheduling.nodes[result.node])]
    fitting = [
        name
        for name in names[:_TRIED_MAX]
        if scheduling.fits_once_node_is_back(pod, name, _leaving_pods(pod, scheduling.nodes[name], objects))
    ]
    if not fitting:
        return None
    node = diagnose_node(scheduling.nodes[fitting[0]], objects)
    why = f"only fits on nodes that are out of service ({', '.join(fitting)}): {node.cause}"
    others = [result for result in results if result.node not in names]
    if others:
        why += f"; of the other nodes, {_format_reason_counts(others)}"
    if any(result.plugin == podtopologyspread.NAME for result in others):
        edits = [
            FieldEdit(("topologySpreadConstraints", index, "nodeTaintsPolicy"), "Honor")
            for index, _ in enumerate(pod["spec"].get("topologySpreadConstraints") or ())
        ]
        if any(not result.plugin for result in scheduling.evaluate_nodes(_edited(pod, edits) or pod)):
            why += ". Its topologySpreadConstraints also count nodes that are out of service"
            fix = template_of(pod, objects).change_command(edits, pod)
            return Diagnosis(why, fix, assumption="its pods may be replaced, and only be spread over usable nodes")
    is_tied = any(result.plugin == hostpathties.NAME for result in others)
    advice = node.advice or (UNTIE_ADVICE if is_tied else "Or add a node that accepts the pod.")
    return Diagnosis(why, node.fix, advice, assumption=node.assumption, origin=node.origin)


def _is_out_of_service(node: Document) -> bool:
    spec = node.get("spec") or {}
    has_state_taint = any(taint["key"].startswith(STATE_TAINTS) for taint in spec.get("taints") or ())
    return has_state_taint or bool(spec.get("unschedulable"))


def _leaving_pods(pod: Document, node: Document, objects: ClusterObjects) -> list[Document]:
    """Returns the pods of a node that are being deleted, or that `pod` replaces because the node is lost."""
    owner = controller_of(pod)
    is_replacing = owner is not None and not is_ready(node)
    pods = [other for other in objects.list_objects("pods") if node_of(other) == name_of(node)]
    return [other for other in pods if is_terminating(other) or (is_replacing and controller_of(other) == owner)]


def _diagnose_rollout(
    pod: Document, scheduling: SchedulerSimulation, results: Sequence[NodeFitResult], objects: ClusterObjects
) -> Diagnosis | None:
    """Returns the answer if a new pod of a Deployment needs the place of an old one, which waits for the new one."""
    deployment = template_of(pod, objects).owner
    if deployment["kind"] != "Deployment" or not _is_max_unavailable_zero(deployment):
        return None
    newest, *earlier = replicasets_of(deployment, objects) or [deployment]
    if not owned_by(newest, [pod]):
        return None
    pods = [other for other in objects.list_objects("pods") if is_active(other) and node_of(other)]
    old = owned_by_any(earlier, pods)
    if not any(scheduling.fits_without_other_pod(pod, other) for other in old[:_TRIED_MAX]):
        return None
    why = (
        f"it only fits when an old pod has left ({_format_reason_counts(results)}), "
        "but its strategy removes no old pod before a new one is ready"
    )
    patch = '{"spec":{"strategy":{"rollingUpdate":{"maxUnavailable":1}}}}'
    fix = object_command("patch", "deployment", deployment, "-p", patch)
    return Diagnosis(why, fix, assumption="one pod may be missing during each rollout")


def _is_max_unavailable_zero(deployment: Document) -> bool:
    """Whether the maxUnavailable of a rolling update is 0. As upstream, a percentage is rounded down."""
    limit = ((deployment["spec"].get("strategy") or {}).get("rollingUpdate") or {}).get("maxUnavailable")
    if isinstance(limit, str):
        return bool(int(limit.removesuffix("%")) * deployment["spec"]["replicas"] < 100)
    return bool(limit == 0)


def _format_reason_counts(results: Sequence[NodeFitResult]) -> str:
    """Formats the reasons against nodes as the scheduler does: `2 Insufficient cpu, 1 Too many pods`."""
    counts = Counter[str]()
    for result in results:
        counts.update(result.reasons)
    return ", ".join(f"{count} {reason}" for reason, count in counts.most_common())


def _representative_node_results(results: Sequence[NodeFitResult]) -> list[NodeFitResult]:
    """Returns nodes with different reasons first, because nodes with the same reasons are mostly alike."""
    firsts = {tuple(result.reasons): result for result in reversed(results)}.values()
    return [*firsts, *(result for result in results if result not in firsts)][:_TRIED_MAX]


def _plan_remedies(
    pod: Document, scheduling: SchedulerSimulation, result: NodeFitResult, objects: ClusterObjects
) -> list[SchedulingRemedy] | None:
    """Returns the changes that make a node accept the pod; None if some reason has no remedy."""
    node = scheduling.nodes[result.node]
    remedies: list[SchedulingRemedy] = []
    while result.plugin and len(remedies) < _CHANGES_MAX:
        scheduling.snapshot.set_node(to_model(node, Node))
        info = pod_info(to_model(pod, Pod))
        node_info = scheduling.snapshot.node(result.node)
        obstacle = NodeRejection(pod, info, node, node_info, list(scheduling.nodes.values()), result.reasons, objects)
        step = find_remedy(result.plugin, obstacle)
        scheduling.snapshot.set_node(to_model(scheduling.nodes[result.node], Node))
        if step is None:
            return None
        remedies.append(step)
        if step.is_fewer_pods or not (step.edits or step.node):
            return remedies
        if step.edits:
            edited = _edited(pod, step.edits)
            if edited is None:
                return None
            pod = edited
        node = step.node or node
        (result,) = scheduling.evaluate_nodes(pod, node)
    return None if result.plugin else remedies


def _edited(pod: Document, edits: Sequence[FieldEdit]) -> Document | None:
    """Returns a copy of the pod with these changes of its spec; None if they do not apply to it."""
    patch = patch_operations(pod, [edit.with_prefix(("spec",)) for edit in edits])
    return apply_json_patch(copy.deepcopy(pod), patch) if patch else None


def _command_for_remedy_plan(
    pod: Document, plan: Sequence[SchedulingRemedy], objects: ClusterObjects
) -> ShellCommand | None:
    template = template_of(pod, objects)
    if not all(step.is_fewer_pods or step.edits or step.node for step in plan):
        return None
    if any(step.is_fewer_pods for step in plan):
        count = _scheduled_pod_count(template, objects)
        return template.scale_command(count) if 0 < count < template.owner["spec"].get("replicas", 0) else None
    command = None
    if edits := [edit for step in plan for edit in step.edits]:
        if template.kind == "DaemonSet" and any("resources" in edit.path for edit in edits):
            return None  # What this node has left can be too much for the others.
        command = template.change_command(edits, pod)
        if command is None:
            return None
    for step in plan:
        if step.command:
            command = command.followed_by(step.command) if command else step.command
    return command


def _scheduled_pod_count(template: PodTemplate, objects: ClusterObjects) -> int:
    """Returns how many pods of a workload have a node."""
    namespace = template.owner["metadata"].get("namespace", "")
    owners = [template.owner, *owned_by(template.owner, objects.list_objects("replicasets.apps", namespace))]
    pods = objects.list_objects("pods", namespace)
    return sum(is_active(pod) and "nodeName" in pod["spec"] for pod in owned_by_any(owners, pods))


def _missing_claim_template(pod: Document, objects: ClusterObjects) -> str:
    """Returns the name of a template for the pod's ResourceClaims that does not exist, or ""."""
    for claim in pod["spec"].get("resourceClaims") or ():
        name = claim.get("resourceClaimTemplateName", "")
        if name and objects.is_missing("resourceclaimtemplates.resource.k8s.io", name, namespace_of(pod)):
            return str(name)
    return ""


def _diagnose_without_remedy(
    subject: str, scheduling: SchedulerSimulation, results: Sequence[NodeFitResult], objects: ClusterObjects
) -> Diagnosis:
    """Returns the answer if no change of the pod is known to help."""
    nodes = (diagnose_node(scheduling.nodes[result.node], objects) for result in results)
    first = next(nodes)
    if first.is_problem and not first.fix and all(other.is_problem for other in nodes):
        return first.with_subject(f"{subject} is pending")
    counts = _format_reason_counts(results)
    advice = _SEE_NODES
    if any(result.plugin == dynamicresources.NAME for result in results):
        advice = "See the pod's ResourceClaims, and the devices in ResourceSlices."
        for rule in objects.list_objects(_TAINT_RULES):
            if rule["spec"]["taint"]["effect"] != "None":
                advice += f" {display_name(rule)} taints devices."
    return Diagnosis(f"{subject} is pending: 0/{len(results)} nodes are available: {counts}", advice=advice)


def _node_table(results: Sequence[NodeFitResult]) -> DetailsTable:
    rows = tuple(
        (result.node, "-" if result.plugin else str(result.score), "; ".join(result.reasons) or "-")
        for result in results
    )
    return DetailsTable("Nodes", ("NODE", "SCORE", "REASON"), rows)


def _build_simulation(pod: Document, objects: ClusterObjects) -> SchedulerSimulation:
    nodes = {name_of(node): node for node in objects.list_objects("nodes")}
    snapshot = build_snapshot(
        objects.list_models("nodes", Node),
        objects.list_models("pods", Pod),
        objects.list_models("namespaces", Namespace),
        objects.list_models("services", Service),
    )
    storage: Any = [_models_by_key(objects, resource, model) for resource, model in _STORAGE.items()]
    attached = AttachedVolumes(
        _models_by_key(objects, "csinodes.storage.k8s.io", CSINode),
        _models_by_key(objects, "volumeattachments.storage.k8s.io", VolumeAttachment),
    )
    if not dynamicresources.may_need_devices(to_model(pod, Pod)):
        return SchedulerSimulation(snapshot, StorageObjects(*storage), attached, {}, nodes)

    filters, with_classes = evaluate_device_placement(
        to_model(pod, Pod),
        _models_by_key(objects, _DEVICES[0], ResourceClaim),
        _models_by_key(objects, _DEVICES[1], ResourceSlice),
        _models_by_key(objects, _DEVICES[2], DeviceClass),
        _models_by_key(objects, _TAINT_RULES, DeviceTaintRule),
    )
    return SchedulerSimulation(snapshot, StorageObjects(*storage), attached, filters, nodes, with_classes)


def _models_by_key[T](objects: ClusterObjects, resource: str, model: type[T]) -> dict[str, T]:
    return {namespaced_name(document): to_model(document, model) for document in objects.list_objects(resource)}


@cache
def _default_profile() -> Profile:
    """Returns the scheduler's default profile. It has no plugins of users, which would need a client."""
    profiles = build_profiles(with_defaults(Configuration()), cast(Client, None), find=lambda name: None)
    return profiles[DEFAULT_NAME]
