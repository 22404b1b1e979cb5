"""Renames the objects of a kustomization, and updates references to them in other objects. Pure.

As in kustomize, references are updated once, at the end. Each leads to the object that has had its name.
"""

from collections.abc import Callable, Sequence
from typing import Any

from minik8s.kubectl.connection.errors import CommandError
from minik8s.kubectl.kustomize.field_paths import FieldPaths, fields_of, has_kind
from minik8s.kubectl.kustomize.kustomized_object import KustomizedObject

_RBAC, _ADMISSION = "rbac.authorization.k8s.io", "admissionregistration.k8s.io"
_BINDINGS = f"{_RBAC}/RoleBinding {_RBAC}/ClusterRoleBinding"
_WORKLOADS = "Deployment StatefulSet DaemonSet Job"
_NGINX = "metadata/annotations/nginx.ingress.kubernetes.io"


def _in_pods(paths: str, further_kinds: str) -> dict[str, str]:
    """Returns paths of a pod's spec for the kinds that contain one."""
    places = {"Pod": "spec", f"{_WORKLOADS} {further_kinds.replace('PodTemplate', '')}": "spec/template/spec"}
    places |= {"CronJob": "spec/jobTemplate/spec/template/spec"}
    places |= {"PodTemplate": "template/spec"} if "PodTemplate" in further_kinds else {}
    return {kinds: " ".join(f"{place}/{path}" for path in paths.split()) for kinds, place in places.items()}


def _in_containers(word: str) -> str:
    paths = (f"env/valueFrom/{word}KeyRef/name", f"envFrom/{word}Ref/name")
    return " ".join(f"{field}/{path}" for field in ("containers", "initContainers") for path in paths)


# The kind that is referred to → the fields with its name.
_REFERENCES: dict[str, FieldPaths] = {
    "storage.k8s.io/StorageClass": {
        "PersistentVolume PersistentVolumeClaim": "spec/storageClassName",
        "StatefulSet": "spec/volumeClaimTemplates/spec/storageClassName",
    },
    "v1/ServiceAccount": {_BINDINGS: "subjects", **_in_pods("serviceAccountName", "ReplicationController")},
    f"{_RBAC}/Role": {f"{_RBAC}/RoleBinding": "roleRef/name"},
    f"{_RBAC}/ClusterRole": {_BINDINGS: "roleRef/name"},
    "v1/ConfigMap": {
        **_in_pods(
            f"volumes/configMap/name volumes/projected/sources/configMap/name {_in_containers('configMap')}",
            "ReplicaSet PodTemplate",
        ),
        "Node": "spec/configSource/configMap",
        "Role ClusterRole": "rules/resourceNames",
        "Ingress": f"{_NGINX}|fastcgi-params-configmap",
    },
    "v1/Secret": {
        **_in_pods(
            "volumes/secret/secretName volumes/projected/sources/secret/name imagePullSecrets/name "
            + _in_containers("secret"),
            "ReplicaSet PodTemplate",
        ),
        "Ingress": f"""
            spec/tls/secretName metadata/annotations/ingress.kubernetes.io|auth-secret
            {_NGINX}|auth-secret {_NGINX}|auth-tls-secret
        """,
        "ServiceAccount": "imagePullSecrets/name",
        "StorageClass": """
            parameters/secretName parameters/adminSecretName parameters/userSecretName parameters/secretRef
        """,
        "Role ClusterRole": "rules/resourceNames",
        "serving.knative.dev/Service": "spec/template/spec/containers/env/valueFrom/secretKeyRef/name",
        "PersistentVolume": "spec/azureFile/secretName",
    },
    "v1/Service": {
        "apps/StatefulSet": "spec/serviceName",
        "Ingress": """
            spec/rules/http/paths/backend/serviceName spec/rules/http/paths/backend/service/name
            spec/backend/serviceName spec/defaultBackend/service/name
        """,
        "apiregistration.k8s.io/APIService": "spec/service/name",
        f"{_ADMISSION}/ValidatingWebhookConfiguration {_ADMISSION}/MutatingWebhookConfiguration": (
            "webhooks/clientConfig/service"
        ),
    },
    "scheduling.k8s.io/PriorityClass": _in_pods("priorityClassName", "ReplicationController"),
    "v1/PersistentVolume": {"PersistentVolumeClaim": "spec/volumeName", "ClusterRole": "rules/resourceNames"},
    "v1/PersistentVolumeClaim": _in_pods("volumes/persistentVolumeClaim/claimName", "ReplicationController"),
    **{
        kind: {"HorizontalPodAutoscaler": "spec/scaleTargetRef/name"}
        for kind in ("Deployment", "StatefulSet", "ReplicaSet", "ReplicationController")
    },
    f"{_ADMISSION}/ValidatingAdmissionPolicy": {f"{_ADMISSION}/ValidatingAdmissionPolicyBinding": "spec/policyName"},
}


def rename_objects(parts: list[KustomizedObject], named: Callable[[KustomizedObject], str]) -> None:
    """Renames each object to the result of `named`. `update_references` lets other objects follow."""
    for part in parts:
        if (name := named(part)) != part.name:
            part.remember_identity()
            part.document["metadata"]["name"] = name


def update_references(parts: Sequence[KustomizedObject]) -> None:
    """Lets all references follow the objects that were renamed or moved. Raises CommandError if one is ambiguous."""
    for referrer in parts:
        visible: Sequence[KustomizedObject] = ()
        for kind, paths in _REFERENCES.items():
            for holder, key in fields_of(referrer.document, paths):
                visible = visible or _visible_from(referrer, parts)
                role = referrer.document.get("roleRef") or {}
                if (
                    holder is role
                    and {"apiGroup", "kind"} <= role.keys()
                    and not kind.endswith(f"{role['apiGroup']}/{role['kind']}")
                ):
                    continue
                if isinstance(holder[key], list):
                    holder[key] = [_updated(each, kind, referrer, visible) for each in holder[key]]
                else:
                    holder[key] = _updated(holder[key], kind, referrer, visible)


def _visible_from(referrer: KustomizedObject, parts: Sequence[KustomizedObject]) -> Sequence[KustomizedObject]:
    """Returns the objects in the referrer's namespace, in none, or in one that its subjects name."""
    if not referrer.is_namespaced:
        return parts
    subjects = (referrer.document.get("subjects") or ()) if referrer.kind == "RoleBinding" else ()
    named = {each["namespace"] for each in subjects if "namespace" in each and each.get("kind") == "ServiceAccount"}
    return [
        part
        for part in parts
        if part.namespace in ("", referrer.namespace) or (part.document["metadata"].get("namespace") or "") in named
    ]


def _updated(value: Any, kind: str, referrer: KustomizedObject, visible: Sequence[KustomizedObject]) -> Any:
    """Returns a reference, which is a name or has `name` and `namespace`, with those that its object has now."""
    if not isinstance(value, dict):
        found = _referred_objects(value, kind, referrer, visible)
        return _only({part.name for part in found}, referrer) if found else value
    if "namespace" in value:
        place = value["namespace"] or None
        originally = [part for part in visible if part.identities[0].namespace == place]
        visible = originally or [part for part in visible if part.namespace == place]
    if not (found := _referred_objects(value["name"], kind, referrer, visible)):
        return value
    name, namespace = _only({(part.name, part.document["metadata"].get("namespace")) for part in found}, referrer)
    return value | {"name": name} | ({"namespace": namespace} if namespace else {})


def _referred_objects(
    name: Any, kind: str, referrer: KustomizedObject, visible: Sequence[KustomizedObject]
) -> list[KustomizedObject]:
    found = [
        part
        for part in visible
        if any(old.name == name for old in part.previous) and has_kind(part.document, kind)
        if not referrer.is_namespaced or part.kind == "ServiceAccount" or part.namespace in ("", referrer.namespace)
    ]
    # Of several, it is the one that has passed through the same overlays.
    for allows_none in (True, False):
        if len(found) > 1:
            found = [
                part
                for part in found
                if _end_alike(part.prefixes, referrer.prefixes, allows_none=allows_none)
                and _end_alike(part.suffixes, referrer.suffixes, allows_none=allows_none)
            ]
    return found


def _end_alike(one: Sequence[str], other: Sequence[str], *, allows_none: bool) -> bool:
    count = min(len(one), len(other))
    return one[-count:] == other[-count:] if count else allows_none or one == other


def _only(found: set[Any], referrer: KustomizedObject) -> Any:
    if len(found) > 1:
        raise CommandError(
            f"found multiple possible referrals for {referrer.kind} {referrer.name}: {sorted(found, key=str)}"
        )
    return found.pop()
