"""The fields in which one object names another, as far as kustomize knows them. Read by `references`.

The gaps are those of kustomize: in a ReplicaSet, it updates the name of a Secret, but not that of a ServiceAccount.
"""

from typing import NamedTuple


class ReferenceField(NamedTuple):
    """A field that refers to another object. Kind and path are written as in `FieldPaths`."""

    referrer_kind: str
    path: str


_RBAC = "rbac.authorization.k8s.io"
_ADMISSION = "admissionregistration.k8s.io"
_NGINX = "metadata/annotations/nginx.ingress.kubernetes.io"
_POD_SPECS = {
    "Pod": "spec",
    "PodTemplate": "template/spec",
    "Deployment": "spec/template/spec",
    "ReplicaSet": "spec/template/spec",
    "ReplicationController": "spec/template/spec",
    "StatefulSet": "spec/template/spec",
    "DaemonSet": "spec/template/spec",
    "Job": "spec/template/spec",
    "CronJob": "spec/jobTemplate/spec/template/spec",
}
_SCALE_TARGET = ReferenceField("HorizontalPodAutoscaler", "spec/scaleTargetRef/name")


def _in_pod_specs(*paths: str, except_in: list[str]) -> list[ReferenceField]:
    """Returns fields of a pod's spec for each kind that contains one."""
    fields = []
    for kind, pod_spec in _POD_SPECS.items():
        if kind not in except_in:
            fields += [ReferenceField(kind, f"{pod_spec}/{path}") for path in paths]
    return fields


FIELDS_BY_TARGET_KIND: dict[str, list[ReferenceField]] = {
    "storage.k8s.io/StorageClass": [
        ReferenceField("PersistentVolume", "spec/storageClassName"),
        ReferenceField("PersistentVolumeClaim", "spec/storageClassName"),
        ReferenceField("StatefulSet", "spec/volumeClaimTemplates/spec/storageClassName"),
    ],
    "v1/ServiceAccount": [
        ReferenceField(f"{_RBAC}/RoleBinding", "subjects"),
        ReferenceField(f"{_RBAC}/ClusterRoleBinding", "subjects"),
        *_in_pod_specs("serviceAccountName", except_in=["ReplicaSet", "PodTemplate"]),
    ],
    f"{_RBAC}/Role": [ReferenceField(f"{_RBAC}/RoleBinding", "roleRef/name")],
    f"{_RBAC}/ClusterRole": [
        ReferenceField(f"{_RBAC}/RoleBinding", "roleRef/name"),
        ReferenceField(f"{_RBAC}/ClusterRoleBinding", "roleRef/name"),
    ],
    "v1/ConfigMap": [
        *_in_pod_specs(
            "volumes/configMap/name",
            "volumes/projected/sources/configMap/name",
            "containers/env/valueFrom/configMapKeyRef/name",
            "containers/envFrom/configMapRef/name",
            "initContainers/env/valueFrom/configMapKeyRef/name",
            "initContainers/envFrom/configMapRef/name",
            except_in=["ReplicationController"],
        ),
        ReferenceField("Node", "spec/configSource/configMap"),
        ReferenceField("Role", "rules/resourceNames"),
        ReferenceField("ClusterRole", "rules/resourceNames"),
        ReferenceField("Ingress", f"{_NGINX}|fastcgi-params-configmap"),
    ],
    "v1/Secret": [
        *_in_pod_specs(
            "volumes/secret/secretName",
            "volumes/projected/sources/secret/name",
            "imagePullSecrets/name",
            "containers/env/valueFrom/secretKeyRef/name",
            "containers/envFrom/secretRef/name",
            "initContainers/env/valueFrom/secretKeyRef/name",
            "initContainers/envFrom/secretRef/name",
            except_in=["ReplicationController"],
        ),
        ReferenceField("Ingress", "spec/tls/secretName"),
        ReferenceField("Ingress", "metadata/annotations/ingress.kubernetes.io|auth-secret"),
        ReferenceField("Ingress", f"{_NGINX}|auth-secret"),
        ReferenceField("Ingress", f"{_NGINX}|auth-tls-secret"),
        ReferenceField("ServiceAccount", "imagePullSecrets/name"),
        ReferenceField("StorageClass", "parameters/secretName"),
        ReferenceField("StorageClass", "parameters/adminSecretName"),
        ReferenceField("StorageClass", "parameters/userSecretName"),
        ReferenceField("StorageClass", "parameters/secretRef"),
        ReferenceField("Role", "rules/resourceNames"),
        ReferenceField("ClusterRole", "rules/resourceNames"),
        ReferenceField("serving.knative.dev/Service", "spec/template/spec/containers/env/valueFrom/secretKeyRef/name"),
        ReferenceField("PersistentVolume", "spec/azureFile/secretName"),
    ],
    "v1/Service": [
        ReferenceField("apps/StatefulSet", "spec/serviceName"),
        ReferenceField("Ingress", "spec/rules/http/paths/backend/serviceName"),
        ReferenceField("Ingress", "spec/rules/http/paths/backend/service/name"),
        ReferenceField("Ingress", "spec/backend/serviceName"),
        ReferenceField("Ingress", "spec/defaultBackend/service/name"),
        ReferenceField("apiregistration.k8s.io/APIService", "spec/service/name"),
        ReferenceField(f"{_ADMISSION}/ValidatingWebhookConfiguration", "webhooks/clientConfig/service"),
        ReferenceField(f"{_ADMISSION}/MutatingWebhookConfiguration", "webhooks/clientConfig/service"),
    ],
    "scheduling.k8s.io/PriorityClass": _in_pod_specs("priorityClassName", except_in=["ReplicaSet", "PodTemplate"]),
    "v1/PersistentVolume": [
        ReferenceField("PersistentVolumeClaim", "spec/volumeName"),
        ReferenceField("ClusterRole", "rules/resourceNames"),
    ],
    "v1/PersistentVolumeClaim": _in_pod_specs(
        "volumes/persistentVolumeClaim/claimName", except_in=["ReplicaSet", "PodTemplate"]
    ),
    "Deployment": [_SCALE_TARGET],
    "StatefulSet": [_SCALE_TARGET],
    "ReplicaSet": [_SCALE_TARGET],
    "ReplicationController": [_SCALE_TARGET],
    f"{_ADMISSION}/ValidatingAdmissionPolicy": [
        ReferenceField(f"{_ADMISSION}/ValidatingAdmissionPolicyBinding", "spec/policyName")
    ],
}
