"""Table of the enum values that fields of built-in kinds may have, for OpenAPI. Data only.

`openapi` publishes them for `kubectl explain` and editors. They come from the +enum markers in the API types of
Kubernetes 1.36.
"""

# Enum values → fields, as MODEL.FIELD with lightkube's class names.
_FACTS = {
    "Always IfNotPresent Never": "Container.imagePullPolicy EphemeralContainer.imagePullPolicy",
    "Always Never OnFailure": "PodSpec.restartPolicy",
    "Always OnRootMismatch": "PodSecurityContext.fsGroupChangePolicy",
    "Allow Forbid Replace": "CronJobSpec.concurrencyPolicy",
    "BestEffort Burstable Guaranteed": "PodStatus.qosClass",
    "Bidirectional HostToContainer None": "VolumeMount.mountPropagation",
    "Block Filesystem": "PersistentVolumeClaimSpec.volumeMode PersistentVolumeSpec.volumeMode",
    "Bound Lost Pending": "PersistentVolumeClaimStatus.phase",
    "ClientIP None": "ServiceSpec.sessionAffinity",
    "Cluster Local": "ServiceSpec.externalTrafficPolicy ServiceSpec.internalTrafficPolicy",
    "ClusterFirst ClusterFirstWithHostNet Default None": "PodSpec.dnsPolicy",
    "ClusterIP ExternalName LoadBalancer NodePort": "ServiceSpec.type",
    "Default Unmasked": "SecurityContext.procMount",
    "Delete Recycle Retain": "PersistentVolumeSpec.persistentVolumeReclaimPolicy StorageClass.reclaimPolicy",
    "DoNotSchedule ScheduleAnyway": "TopologySpreadConstraint.whenUnsatisfiable",
    "DoesNotExist Exists Gt In Lt NotIn": "NodeSelectorRequirement.operator",
    "Egress Ingress": "NetworkPolicySpec.policyTypes",
    "Equal Exists": "Toleration.operator",
    "Exact ImplementationSpecific Prefix": "HTTPIngressPath.pathType",
    "Failed Pending Running Succeeded Unknown": "PodStatus.phase",
    "FallbackToLogsOnError File": "Container.terminationMessagePolicy EphemeralContainer.terminationMessagePolicy",
    "FQDN IPv4 IPv6": "EndpointSlice.addressType",
    "HTTP HTTPS": "HTTPGetAction.scheme",
    "Honor Ignore": "TopologySpreadConstraint.nodeAffinityPolicy TopologySpreadConstraint.nodeTaintsPolicy",
    "Immediate WaitForFirstConsumer": "StorageClass.volumeBindingMode",
    "Indexed NonIndexed": "JobSpec.completionMode",
    "Localhost RuntimeDefault Unconfined": "AppArmorProfile.type SeccompProfile.type",
    "Never PreemptLowerPriority": "PodSpec.preemptionPolicy PriorityClass.preemptionPolicy",
    "NoExecute NoSchedule PreferNoSchedule": "Taint.effect Toleration.effect",
    "OnDelete RollingUpdate": "DaemonSetUpdateStrategy.type StatefulSetUpdateStrategy.type",
    "OrderedReady Parallel": "StatefulSetSpec.podManagementPolicy",
    "PreferDualStack RequireDualStack SingleStack": "ServiceSpec.ipFamilyPolicy",
    "Recreate RollingUpdate": "DeploymentStrategy.type",
    "SCTP TCP UDP": "ContainerPort.protocol NetworkPolicyPort.protocol ServicePort.protocol",
}
VALUES = {field: tuple(values.split()) for values, fields in _FACTS.items() for field in fields.split()}
"""Field → its enum values, in order."""

DEFAULTS = {"ContainerPort.protocol": "TCP", "LocalObjectReference.name": "", "ServicePort.protocol": "TCP"}
"""Default values of list keys. Schemas of custom resources that copy these types need them to be valid."""
