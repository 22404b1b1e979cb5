"""Installs, upgrades and uninstalls a version of the source as Helm does, with the hooks of a chart."""

from collections.abc import Iterable, Sequence

from minik8s.install.helm_charts import helm_hooks
from minik8s.install.manifest_lookup import WEBHOOK_CONFIGURATIONS, is_built_in
from minik8s.kubectl.apply_patch import without_nulls
from minik8s.rehearsal.observation.cluster_state import Document, ObjectName, annotation_of, reference_to
from minik8s.rehearsal.observation.recording import FailedAction, StepKind
from minik8s.rehearsal.observation.workloads import is_terminating
from minik8s.rehearsal.runs.rehearsed_cluster import RehearsedCluster
from minik8s.rehearsal.setup.versions import Installer, SourceVersion
from minik8s.rehearsal.verdict.leftovers import RESOURCE_POLICY
from minik8s.why.cluster_objects import is_condition_true
from minik8s.why.missing_references import references_of

_NOTHING = SourceVersion(())
_BETWEEN_RELEASES_S = 86400
_NEVER_DELETED = ("default", "kube-system", "kube-public", "kube-node-lease")


def install(cluster: RehearsedCluster, version: SourceVersion, text: str) -> bool:
    """Install a version, and wait for its workloads. Returns whether all objects and hooks were accepted."""
    return change_version(cluster, _NOTHING, version, "install", text)


def change_version(cluster: RehearsedCluster, old: SourceVersion, new: SourceVersion, action: str, text: str) -> bool:
    """Go from one version to another, and wait for the workloads. `action` is install, upgrade or rollback.

    Returns whether all objects and hooks were accepted. If not, the failures are recorded.
    """
    cluster.begin_step(StepKind.RELEASE, text)
    failures = (
        (_former_hooks(cluster, old, new) if action == "upgrade" else [])
        or _run_hooks(cluster, new, f"pre-{action}")
        or _apply(cluster, old, new)
        or _delete(cluster, _objects_to_delete(old, new))
        or _run_hooks(cluster, new, f"post-{action}")
    )
    if failures:
        cluster.observe()
        cluster.record_failures(failures)
    else:
        cluster.wait_until_complete()
    return not failures


def uninstall(cluster: RehearsedCluster, version: SourceVersion) -> bool:
    """Delete the objects of a version, and wait until they are gone. Returns whether they are."""
    cluster.begin_step(StepKind.REMOVAL, "it is uninstalled")
    objects = _objects_to_delete(version, _NOTHING)
    failures = (
        _run_hooks(cluster, version, "pre-delete")
        or _delete(cluster, objects)
        or _wait_until_gone(cluster, objects)
        or _run_hooks(cluster, version, "post-delete")
    )
    cluster.finish_step(lambda: bool(failures) or not any(map(is_terminating, cluster.state)))
    cluster.record_failures(failures)
    return not failures


def _former_hooks(cluster: RehearsedCluster, old: SourceVersion, new: SourceVersion) -> list[FailedAction]:
    """Return a failure for each object that a hook has left, and that Helm refuses to take into the release."""
    hooks = {reference_to(each) for each in old.hooks if not annotation_of(each, "meta.helm.sh/release-name")}
    hooks -= {*map(reference_to, old.objects)}
    taken = [each for each in new.objects if reference_to(each) in hooks and new.installer is not Installer.KUBECTL]
    return [FailedAction("adopt", reference_to(each)) for each in taken if cluster.writer.read(each)]


def _apply(cluster: RehearsedCluster, old: SourceVersion, new: SourceVersion) -> list[FailedAction]:
    applied, failures = {reference_to(each): each for each in old.objects}, []
    _create_namespaces(cluster, new.objects)
    has_waited = old is not _NOTHING
    for document in new.objects:
        if document["kind"] in WEBHOOK_CONFIGURATIONS and not has_waited:
            # Helm registers webhooks last. In a cluster, the first pods are mostly created by then, but not always.
            has_waited = True
            cluster.wait(lambda: cluster.is_complete)
        reference = reference_to(document)
        if applied.get(reference, document) != document and _is_created_anew(applied[reference]):
            failures += _delete(cluster, [document]) or _wait_until_gone(cluster, [document])
        failures += _write(cluster, applied.get(reference), document, new.installer)
    return failures


def _write(
    cluster: RehearsedCluster, applied: Document | None, wanted: Document, installer: Installer
) -> list[FailedAction]:
    """Create or change an object. `applied` is its form in the version before, if that had it."""
    if current := cluster.writer.read(wanted):
        verb, refusal = "update", cluster.writer.update(applied or {}, wanted, current, installer)
    else:
        verb, refusal = "create", cluster.writer.create(wanted, installer)
    return [FailedAction(verb, reference_to(wanted), refusal)] if refusal else []


def _is_created_anew(applied: Document) -> bool:
    """Whether the next release would create a Job instead of changing it.

    That is so if the Job has deleted itself by then. It is also so if its name has the revision of the release, which
    `helm template` always renders as 1.
    """
    if (applied["apiVersion"], applied["kind"]) != ("batch/v1", "Job"):
        return False
    ttl_s = applied["spec"].get("ttlSecondsAfterFinished")
    return (ttl_s is not None and ttl_s <= _BETWEEN_RELEASES_S) or "1" in applied["metadata"]["name"].split("-")


def _create_namespaces(cluster: RehearsedCluster, documents: Sequence[Document]) -> None:
    """Create the namespaces that objects are in, unless the source has them itself."""
    own = {
        each["metadata"]["name"]
        for each in (*documents, *cluster.state.of_kind("Namespace"))
        if each["kind"] == "Namespace"
    }
    for name in {each["metadata"].get("namespace") for each in documents} - {None, *own}:
        cluster.writer.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})


def _objects_to_delete(old: SourceVersion, new: SourceVersion) -> list[Document]:
    kept = {*map(reference_to, new.objects)}
    return [
        each
        for each in reversed(old.objects)
        if reference_to(each) not in kept
        and annotation_of(each, RESOURCE_POLICY) != "keep"
        and not (each["kind"] == "Namespace" and each["metadata"]["name"] in _NEVER_DELETED)
    ]


def _delete(cluster: RehearsedCluster, documents: Iterable[Document]) -> list[FailedAction]:
    refusals = ((reference_to(each), cluster.writer.delete(each)) for each in documents)
    return [FailedAction("delete", reference, refusal) for reference, refusal in refusals if refusal]


def _wait_until_gone(cluster: RehearsedCluster, documents: Sequence[Document]) -> list[FailedAction]:
    remaining = [*documents]

    def are_gone() -> bool:
        remaining[:] = [each for each in remaining if is_terminating(cluster.writer.read(each) or {"metadata": {}})]
        return not remaining

    cluster.wait(are_gone)
    return [FailedAction("wait", reference_to(each)) for each in remaining]


def _run_hooks(cluster: RehearsedCluster, version: SourceVersion, event: str) -> list[FailedAction]:
    """Create the hooks of an event by their weights, each when the one before has ended."""
    hooks = sorted((each for each in version.hooks if event in helm_hooks(each)), key=_hook_order)
    _create_namespaces(cluster, hooks)
    for hook in hooks:
        if failures := _run_hook(cluster, version, hook):
            return failures
    return _delete(cluster, (each for each in hooks if "hook-succeeded" in _deletion_policy(each)))


def _run_hook(cluster: RehearsedCluster, version: SourceVersion, hook: Document) -> list[FailedAction]:
    reference = reference_to(hook)
    is_replaced = "before-hook-creation" in _deletion_policy(hook) and cluster.writer.read(hook)
    if is_replaced and (failures := _delete(cluster, [hook]) or _wait_until_gone(cluster, [hook])):
        return failures
    if refusal := cluster.writer.create(hook, version.installer):
        return [FailedAction("create", reference, refusal)]
    if missing := next((each for each in _own_objects_needed_by(hook, version) if not cluster.writer.read(each)), None):
        return [FailedAction("start", reference, str(reference_to(missing)))]

    def has_succeeded() -> bool:
        current = cluster.state.get(reference)  # A Job with ttlSecondsAfterFinished deletes itself.
        return not current or is_condition_true(current, "Complete") or current["status"].get("phase") == "Succeeded"

    return (
        [FailedAction("wait", reference)] if hook["kind"] in ("Job", "Pod") and not cluster.wait(has_succeeded) else []
    )


def _own_objects_needed_by(hook: Document, version: SourceVersion) -> list[Document]:
    """Return the Secrets and ConfigMaps of a version without which the pod of an accepted hook does not start.

    Simulated pods start without them. That is only right for others, which a user or a program may have created.
    """
    if not is_built_in(hook) or hook["kind"] not in ("Job", "Pod"):
        return []
    spec = hook["spec"]["template"]["spec"] if hook["kind"] == "Job" else hook["spec"]
    needed = {
        ObjectName("Secret" if each.resource == "secrets" else "ConfigMap", hook["metadata"]["namespace"], each.name)
        for each in references_of(without_nulls(spec))
    }
    return [each for each in (*version.objects, *version.hooks) if reference_to(each) in needed]


def _hook_order(hook: Document) -> tuple[int, str]:
    try:
        weight = int(annotation_of(hook, "helm.sh/hook-weight"))
    except ValueError:
        weight = 0
    return weight, hook["metadata"]["name"]


def _deletion_policy(hook: Document) -> str:
    return annotation_of(hook, "helm.sh/hook-delete-policy") or "before-hook-creation"
