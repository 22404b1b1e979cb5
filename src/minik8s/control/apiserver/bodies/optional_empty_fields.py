"""Lists the optional fields that are kept when they are empty, because they are pointers in Go.

For pointers, Go distinguishes an empty value from a missing one. Other empty optional fields are omitted from JSON.
"""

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
