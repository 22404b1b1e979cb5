"""The tables about fields that programs of earlier releases can import. Nobody keeps them current.

minik8s itself reads `minik8s.api.field_facts`.
"""

from minik8s.api.patches.merge_strategies import FieldMergeRule

# Field names, or MODEL.NAME if other models have a field of this name that is not a pointer.
_NAMES = (
    "AllocatedDeviceStatus.conditions|AzureDiskVolumeSource.fsType|AzureDiskVolumeSource.kind|"
    "AzureDiskVolumeSource.readOnly|ClientIPConfig.timeoutSeconds|ClusterRole.rules|"
    "ClusterTrustBundleProjection.name|Container.restartPolicy|CSIVolumeSource.fsType|CSIVolumeSource.readOnly|"
    "CustomResourceDefinitionStatus.conditions|CustomResourceDefinitionV1beta1Spec.preserveUnknownFields|"
    "DeleteOptions.gracePeriodSeconds|DeleteOptions.orphanDependents|DeleteOptions.propagationPolicy|"
    "Preconditions.resourceVersion|Preconditions.uid|"
    "DeploymentSpec.replicas|Device.nodeName|DeviceAttribute.version|"
    "DeviceClaim.requests|Endpoint.hostname|Endpoint.nodeName|EndpointAddress.nodeName|EndpointPort.name|"
    "EndpointPort.protocol|EndpointSlice.ports|Event.reportingInstance|"
    "HorizontalPodAutoscalerStatus.observedGeneration|HPAScalingRules.policies|HostPathVolumeSource.type|"
    "IngressClassParametersReference.apiGroup|IngressClassParametersReference.namespace|"
    "IngressPortStatus.error|LocalVolumeSource.fsType|MutatingWebhook.reinvocationPolicy|"
    "MutatingWebhook.timeoutSeconds|NetworkPolicyPort.protocol|NodeRuntimeHandler.name|NodeSwapStatus.capacity|"
    "OwnerReference.controller|PersistentVolumeClaimSpec.storageClassName|PodDNSConfigOption.value|"
    "PodFailurePolicyOnExitCodesRequirement.containerName|PodFailurePolicyOnPodConditionsPattern.status|"
    "PodSpec.priority|PortStatus.error|PriorityClass.value|ReplicaSetSpec.replicas|"
    "ReplicationControllerSpec.replicas|ResourceHealth.message|ResourcePolicyRule.namespaces|"
    "ResourceSliceSpec.nodeName|Role.rules|RoleRef.apiGroup|RollingUpdateStatefulSetStrategy.partition|"
    "ScaleSpec.replicas|ServiceReference.path|StatefulSetSpec.replicas|StatefulSetStatus.availableReplicas|"
    "TokenRequestSpec.audiences|"
    "TypedLocalObjectReference.apiGroup|TypedObjectReference.apiGroup|TypedObjectReference.namespace|"
    "ValidatingWebhook.timeoutSeconds|Validation.reason|ValidationRule.reason|VolumeNodeResources.count|"
    "WebhookClientConfig.url|$ref|activeDeadlineSeconds|adminAccess|allNodes|allocateLoadBalancerNodePorts|"
    "allowMultipleAllocations|allowPrivilegeEscalation|allowVolumeExpansion|appProtocol|attachRequired|"
    "automountServiceAccountToken|averageUtilization|backoffLimit|backoffLimitPerIndex|bindsToNode|"
    "blockOwnerDeletion|bool|borrowingLimitPercent|cachingMode|capacityKey|collisionCount|completionMode|completions|"
    "currentCPUUtilizationPercentage|currentHealthy|currentMetrics|currentVolumeAttributesClassName|defaultMode|"
    "deletionGracePeriodSeconds|deprecationWarning|desiredHealthy|disruptionsAllowed|distinctAttribute|"
    "enableServiceLinks|endpoints|endpointsNamespace|endPort|errorCode|expectedPods|expirationSeconds|"
    "extendedResourceName|failedIndexes|failedJobsHistoryLimit|failurePolicy|fsGroup|fsGroupChangePolicy|"
    "fsGroupPolicy|gmsaCredentialSpec|gmsaCredentialSpecName|handSize|holderIdentity|hostnameOverride|hostProcess|"
    "hostUsers|immutable|ingressClassName|initiatorName|int|internalTrafficPolicy|ipFamilyPolicy|ipMode|"
    "labelSelectorPath|leaseDurationSeconds|leaseTransitions|lendablePercent|loadBalancerClass|localhostProfile|lun|"
    "managedBy|manualSelector|matchAttribute|matchingPrecedence|matchPolicy|maxExpirationSeconds|maxFailedIndexes|"
    "maxItems|maxLength|maxProperties|minDomains|minItems|minLength|minProperties|minReplicas|mode|mountPropagation|"
    "names|nodeAffinityPolicy|nodeAllocatableUpdatePeriodSeconds|nodeTaintsPolicy|nominalConcurrencyShares|optional|"
    "optionalOldSelf|parallelism|parameterNotFoundAction|perDeviceNodeSelection|persistentVolumeName|podGroupName|"
    "podInfoOnMount|podReplacementPolicy|port|preemptionPolicy|preferredHolder|preventPodSchedulingIfMissing|"
    "privileged|procMount|progressDeadlineSeconds|queueLengthLimit|queues|readOnlyRootFilesystem|ready|reclaimPolicy|"
    "recursiveReadOnly|recursiveReadOnlyMounts|reportingComponent|requiresRepublish|resourceClaimName|"
    "resourceClaimTemplateName|revisionHistoryLimit|runAsGroup|runAsNonRoot|runAsUser|runAsUserName|runtimeClassName|"
    "scope|secretNamespace|selectPolicy|seLinuxChangePolicy|seLinuxMount|service|serviceAccountTokenInSecrets|"
    "serviceName|serving|setHostnameAsFQDN|shareID|shareProcessNamespace|signerName|sources|"
    "stabilizationWindowSeconds|start|started|startingDeadlineSeconds|stopSignal|storageCapacity|storedVersions|"
    "strategy|string|succeededCount|succeededIndexes|successfulJobsHistoryLimit|supplementalGroupsPolicy|suspend|"
    "targetCPUUtilizationPercentage|terminating|terminatingReplicas|terminationGracePeriodSeconds|timeZone|"
    "tolerationSeconds|topologyKeys|trafficDistribution|ttlSecondsAfterFinished|unhealthyPodEvictionPolicy|"
    "userNamespaces|volumeAttributesClassName|volumeBindingMode|volumeMode|x-kubernetes-list-type|"
    "x-kubernetes-map-type|x-kubernetes-preserve-unknown-fields|zone"
)
_POINTERS = frozenset(_NAMES.split("|"))


def is_kept_when_empty(model: str, name: str) -> bool:
    """Whether a field of a model is kept when it is empty."""
    return name in _POINTERS or f"{model}.{name}" in _POINTERS


# List keys that differ from those of strategic merge patches. Empty: the list is atomic.
KEYS: dict[str, tuple[str, ...]] = {
    "admissionregistration_v1.ValidatingAdmissionPolicyStatus.conditions": ("type",),
    "apiextensions_v1.CustomResourceDefinitionStatus.conditions": ("type",),
    "apiregistration_v1.APIServiceStatus.conditions": ("type",),
    "batch_v1.JobStatus.conditions": (),
    "certificates_v1.CertificateSigningRequestStatus.conditions": ("type",),
    "core_v1.Container.ports": ("containerPort", "protocol"),
    "core_v1.EphemeralContainer.ports": ("containerPort", "protocol"),
    "core_v1.PodSpec.topologySpreadConstraints": ("topologyKey", "whenUnsatisfiable"),
    "core_v1.PodStatus.hostIPs": (),
    "core_v1.ResourceRequirements.claims": ("name",),
    "core_v1.ResourceStatus.resources": ("resourceID",),
    "core_v1.ServiceSpec.ports": ("port", "protocol"),
    "resource_v1.AllocatedDeviceStatus.conditions": ("type",),
    "resource_v1.ResourceClaimStatus.devices": ("driver", "device", "pool", "shareID"),
}

KEY_DEFAULTS = {"protocol": "TCP"}
"""Default values of list keys."""

# Sets of scalars that strategic merge patches do not merge.
_SETS = """
    admissionregistration_v1.ValidatingAdmissionPolicyBindingSpec.validationActions
    batch_v1.PodFailurePolicyOnExitCodesRequirement.values batch_v1.UncountedTerminatedPods.failed
    batch_v1.UncountedTerminatedPods.succeeded core_v1.ContainerRestartRuleOnExitCodes.values
    discovery_v1.Endpoint.addresses storage_v1.CSIDriverSpec.volumeLifecycleModes
"""
SETS = frozenset(_SETS.split())

# Atomic types, and single atomic fields.
_ATOMIC = """
    admissionregistration_v1.MatchResources admissionregistration_v1.NamedRuleWithOperations
    admissionregistration_v1.ParamKind admissionregistration_v1.ParamRef admissionregistration_v1.Variable
    autoscaling_v1.CrossVersionObjectReference core_v1.ConfigMapKeySelector core_v1.EndpointAddress
    core_v1.EndpointPort core_v1.FileKeySelector core_v1.LocalObjectReference core_v1.NodeSelector
    core_v1.NodeSelectorTerm core_v1.ObjectFieldSelector core_v1.ObjectReference
    core_v1.PersistentVolumeClaimStatus.allocatedResourceStatuses core_v1.PodSpec.nodeSelector
    core_v1.ReplicationControllerSpec.selector core_v1.ResourceFieldSelector core_v1.ScopeSelector
    core_v1.SecretKeySelector core_v1.SecretReference core_v1.ServiceSpec.selector core_v1.TopologySelectorTerm
    core_v1.TypedLocalObjectReference discovery_v1.EndpointPort meta_v1.LabelSelector meta_v1.OwnerReference
    networking_v1.ServiceBackendPort node_v1.Scheduling.nodeSelector rbac_v1.RoleRef rbac_v1.Subject
"""
ATOMIC = frozenset(_ATOMIC.split())

# Single fields that are granular although their type is atomic.
GRANULAR = frozenset(["core_v1.PersistentVolumeSpec.claimRef"])

# Objects that Go structs always contain, so that the first manager to fill them does not own them.
ALWAYS: dict[str, tuple[str, ...]] = {
    "CronJob": (
        "spec.jobTemplate.metadata",
        "spec.jobTemplate.spec.template.metadata",
        "spec.jobTemplate.spec.template.spec",
    ),
    "CustomResourceDefinition": ("spec.names", "status.acceptedNames"),
    "DaemonSet": ("spec.template.metadata", "spec.template.spec", "spec.updateStrategy"),
    "Deployment": ("spec.template.metadata", "spec.template.spec", "spec.strategy"),
    "Event": ("involvedObject", "source", "regarding", "deprecatedSource"),
    "HorizontalPodAutoscaler": ("spec.scaleTargetRef",),
    "Ingress": ("status.loadBalancer",),
    "Job": ("spec.template.metadata", "spec.template.spec"),
    "NetworkPolicy": ("spec.podSelector",),
    "Node": ("status.daemonEndpoints.kubeletEndpoint", "status.nodeInfo"),
    "PersistentVolumeClaim": ("spec.resources",),
    "PodTemplate": ("template.metadata", "template.spec"),
    "ReplicaSet": ("spec.template.metadata", "spec.template.spec"),
    "ResourceClaim": ("spec.devices",),
    "ResourceClaimTemplate": ("spec.metadata", "spec.spec.devices"),
    "ResourceSlice": ("spec.pool",),
    "RoleBinding": ("roleRef",),
    "ClusterRoleBinding": ("roleRef",),
    "Service": ("status.loadBalancer",),
    "StatefulSet": ("spec.template.metadata", "spec.template.spec", "spec.updateStrategy"),
    "VolumeAttachment": ("spec.source",),
}


# Enum values → fields, as MODEL.FIELD with lightkube's class names.
_ENUMS = {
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
VALUES = {field: tuple(values.split()) for values, fields in _ENUMS.items() for field in fields.split()}
"""Field → its enum values, in order."""

DEFAULTS = {"ContainerPort.protocol": "TCP", "LocalObjectReference.name": "", "ServicePort.protocol": "TCP"}
"""Default values of list keys. Schemas of custom resources that copy these types need them to be valid."""


# (strategies, merge key) → fields, written MODEL.FIELD with MODEL as lightkube names its modules and classes.
_STRATEGIES: dict[tuple[str, str], str] = {
    ("merge", ""): """
        core_v1.NodeSpec.podCIDRs meta_v1.ObjectMeta.finalizers
    """,
    ("merge", "containerPort"): """
        core_v1.Container.ports core_v1.EphemeralContainer.ports
    """,
    ("merge", "devicePath"): """
        core_v1.Container.volumeDevices core_v1.EphemeralContainer.volumeDevices
    """,
    ("merge", "ip"): """
        core_v1.PodSpec.hostAliases core_v1.PodStatus.hostIPs core_v1.PodStatus.podIPs
    """,
    ("merge", "mountPath"): """
        core_v1.Container.volumeMounts core_v1.ContainerStatus.volumeMounts core_v1.EphemeralContainer.volumeMounts
    """,
    ("merge", "name"): """
        admissionregistration_v1.MutatingAdmissionPolicySpec.matchConditions
        admissionregistration_v1.MutatingWebhook.matchConditions
        admissionregistration_v1.MutatingWebhookConfiguration.webhooks
        admissionregistration_v1.ValidatingAdmissionPolicySpec.matchConditions
        admissionregistration_v1.ValidatingAdmissionPolicySpec.variables
        admissionregistration_v1.ValidatingWebhook.matchConditions
        admissionregistration_v1.ValidatingWebhookConfiguration.webhooks core_v1.Container.env
        core_v1.ContainerStatus.allocatedResourcesStatus core_v1.EphemeralContainer.env core_v1.PodSpec.containers
        core_v1.PodSpec.ephemeralContainers core_v1.PodSpec.imagePullSecrets core_v1.PodSpec.initContainers
        core_v1.PodSpec.schedulingGates core_v1.ServiceAccount.secrets storage_v1.CSINodeSpec.drivers
    """,
    ("merge", "port"): """
        core_v1.ServiceSpec.ports
    """,
    ("merge", "topologyKey"): """
        core_v1.PodSpec.topologySpreadConstraints
    """,
    ("merge", "type"): """
        apps_v1.DaemonSetStatus.conditions apps_v1.DeploymentStatus.conditions apps_v1.ReplicaSetStatus.conditions
        apps_v1.StatefulSetStatus.conditions autoscaling_v2.HorizontalPodAutoscalerStatus.conditions
        batch_v1.JobStatus.conditions core_v1.ComponentStatus.conditions core_v1.NamespaceStatus.conditions
        core_v1.NodeStatus.addresses core_v1.NodeStatus.conditions core_v1.PersistentVolumeClaimStatus.conditions
        core_v1.PodStatus.conditions core_v1.ReplicationControllerStatus.conditions core_v1.ServiceStatus.conditions
        flowcontrol_v1.FlowSchemaStatus.conditions flowcontrol_v1.PriorityLevelConfigurationStatus.conditions
        networking_v1.ServiceCIDRStatus.conditions policy_v1.PodDisruptionBudgetStatus.conditions
    """,
    ("merge", "uid"): """
        resource_v1.ResourceClaimStatus.reservedFor meta_v1.ObjectMeta.ownerReferences
    """,
    ("merge,retainKeys", "name"): """
        core_v1.PodSpec.resourceClaims core_v1.PodSpec.volumes core_v1.PodStatus.resourceClaimStatuses
    """,
    ("replace", ""): """
        policy_v1.PodDisruptionBudgetSpec.selector
    """,
    ("retainKeys", ""): """
        apps_v1.DeploymentSpec.strategy
    """,
}

RULES: dict[str, FieldMergeRule] = {
    field: FieldMergeRule("merge" in strategies, "retainKeys" in strategies, key, strategies == "replace")
    for (strategies, key), fields in _STRATEGIES.items()
    for field in fields.split()
}
"""MODEL.FIELD → its merge rule. Example: `core_v1.PodSpec.containers` merges by `name`."""
