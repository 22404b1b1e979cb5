"""The fields in which one object names another, as far as kustomize knows them. Read by `references`.

The gaps are those of kustomize: in a ReplicaSet, it updates the name of a Secret, but not that of a ServiceAccount.
"""

from typing import NamedTuple


class ReferringField(NamedTuple):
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
_SCALE_TARGET = ReferringField("HorizontalPodAutoscaler", "spec/scaleTargetRef/name")


def _in_pod_specs(*paths: str, except_in: list[str]) -> list[ReferringField]:
    """Returns fields of a pod's spec for each kind that contains one."""
    fields = []
    for kind, pod_spec in _POD_SPECS.items():
        if kind not in except_in:
            fields += [ReferringField(kind, f"{pod_spec}/{path}") for path in paths]
    return fields


FIELDS_BY_TARGET_KIND: dict[str, list[ReferringField]] = {
    "storage.k8s.io/StorageClass": [
        ReferringField("PersistentVolume", "spec/storageClassName"),
        ReferringField("PersistentVolumeClaim", "spec/storageClassName"),
        ReferringField("StatefulSet", "spec/volumeClaimTemplates/spec/storageClassName"),
    ],
    "v1/ServiceAccount": [
        ReferringField(f"{_RBAC}/RoleBinding", "subjects"),
        ReferringField(f"{_RBAC}/ClusterRoleBinding", "subjects"),
        *_in_pod_specs("serviceAccountName", except_in=["ReplicaSet", "PodTemplate"]),
    ],
    f"{_RBAC}/Role": [ReferringField(f"{_RBAC}/RoleBinding", "roleRef/name")],
    f"{_RBAC}/ClusterRole": [
        ReferringField(f"{_RBAC}/RoleBinding", "roleRef/name"),
        ReferringField(f"{_RBAC}/ClusterRoleBinding", "roleRef/name"),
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
        ReferringField("Node", "spec/configSource/configMap"),
        ReferringField("Role", "rules/resourceNames"),
        ReferringField("ClusterRole", "rules/resourceNames"),
        ReferringField("Ingress", f"{_NGINX}|fastcgi-params-configmap"),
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
        ReferringField("Ingress", "spec/tls/secretName"),
        ReferringField("Ingress", "metadata/annotations/ingress.kubernetes.io|auth-secret"),
        ReferringField("Ingress", f"{_NGINX}|auth-secret"),
        ReferringField("Ingress", f"{_NGINX}|auth-tls-secret"),
        ReferringField("ServiceAccount", "imagePullSecrets/name"),
        ReferringField("StorageClass", "parameters/secretName"),
        ReferringField("StorageClass", "parameters/adminSecretName"),
        ReferringField("StorageClass", "parameters/userSecretName"),
        ReferringField("StorageClass", "parameters/secretRef"),
        ReferringField("Role", "rules/resourceNames"),
        ReferringField("ClusterRole", "rules/resourceNames"),
        ReferringField("serving.knative.dev/Service", "spec/template/spec/containers/env/valueFrom/secretKeyRef/name"),
        ReferringField("PersistentVolume", "spec/azureFile/secretName"),
    ],
    "v1/Service": [
        ReferringField("apps/StatefulSet", "spec/serviceName"),
        ReferringField("Ingress", "spec/rules/http/paths/backend/serviceName"),
        ReferringField("Ingress", "spec/rules/http/paths/backend/service/name"),
        ReferringField("Ingress", "spec/backend/serviceName"),
        ReferringField("Ingress", "spec/defaultBackend/service/name"),
        ReferringField("apiregistration.k8s.io/APIService", "spec/service/name"),
        ReferringField(f"{_ADMISSION}/ValidatingWebhookConfiguration", "webhooks/clientConfig/service"),
        ReferringField(f"{_ADMISSION}/MutatingWebhookConfiguration", "webhooks/clientConfig/service"),
    ],
    "scheduling.k8s.io/PriorityClass": _in_pod_specs("priorityClassName", except_in=["ReplicaSet", "PodTemplate"]),
    "v1/PersistentVolume": [
        ReferringField("PersistentVolumeClaim", "spec/volumeName"),
        ReferringField("ClusterRole", "rules/resourceNames"),
    ],
    "v1/PersistentVolumeClaim": _in_pod_specs(
        "volumes/persistentVolumeClaim/claimName", except_in=["ReplicaSet", "PodTemplate"]
    ),
    "Deployment": [_SCALE_TARGET],
    "StatefulSet": [_SCALE_TARGET],
    "ReplicaSet": [_SCALE_TARGET],
    "ReplicationController": [_SCALE_TARGET],
    f"{_ADMISSION}/ValidatingAdmissionPolicy": [
        ReferringField(f"{_ADMISSION}/ValidatingAdmissionPolicyBinding", "spec/policyName")
    ],
}
