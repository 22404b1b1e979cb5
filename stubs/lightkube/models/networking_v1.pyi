# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.core_v1 as core_v1
import lightkube.models.meta_v1 as meta_v1
import lightkube.models.util_intstr as util_intstr
class HTTPIngressPath(Model, kw_only=True):
    backend: IngressBackend
    pathType: str
    path: str | None = None
class HTTPIngressRuleValue(Model, kw_only=True):
    paths: list[HTTPIngressPath]
class IPAddress(Model, kw_only=True):
    spec: IPAddressSpec
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
class IPAddressList(Model, kw_only=True):
    items: list[IPAddress]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class IPAddressSpec(Model, kw_only=True):
    parentRef: ParentReference
class IPBlock(Model, kw_only=True):
    cidr: str
    except_: list[str] | None = None
class Ingress(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.NamespacedMeta
    spec: IngressSpec
    status: IngressStatus | None = None
class IngressBackend(Model, kw_only=True):
    resource: core_v1.TypedLocalObjectReference | None = None
    service: IngressServiceBackend | None = None
class IngressClass(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    spec: IngressClassSpec
class IngressClassList(Model, kw_only=True):
    items: list[IngressClass]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class IngressClassParametersReference(Model, kw_only=True):
    kind: str
    name: str
    apiGroup: str | None = None
    namespace: str | None = None
    scope: str | None = None
class IngressClassSpec(Model, kw_only=True):
    controller: str | None = None
    parameters: IngressClassParametersReference | None = None
class IngressList(Model, kw_only=True):
    items: list[Ingress]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class IngressLoadBalancerIngress(Model, kw_only=True):
    hostname: str | None = None
    ip: str | None = None
    ports: list[IngressPortStatus] | None = None
class IngressLoadBalancerStatus(Model, kw_only=True):
    ingress: list[IngressLoadBalancerIngress] | None = None
class IngressPortStatus(Model, kw_only=True):
    port: int
    protocol: str
    error: str | None = None
class IngressRule(Model, kw_only=True):
    host: str | None = None
    http: HTTPIngressRuleValue | None = None
class IngressServiceBackend(Model, kw_only=True):
    name: str
    port: ServiceBackendPort | None = None
class IngressSpec(Model, kw_only=True):
    defaultBackend: IngressBackend | None = None
    ingressClassName: str | None = None
    rules: list[IngressRule] | None = None
    tls: list[IngressTLS] | None = None
class IngressStatus(Model, kw_only=True):
    loadBalancer: IngressLoadBalancerStatus | None = None
class IngressTLS(Model, kw_only=True):
    hosts: list[str] | None = None
    secretName: str | None = None
class NetworkPolicy(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.NamespacedMeta
    spec: NetworkPolicySpec
class NetworkPolicyEgressRule(Model, kw_only=True):
    ports: list[NetworkPolicyPort] | None = None
    to: list[NetworkPolicyPeer] | None = None
class NetworkPolicyIngressRule(Model, kw_only=True):
    from_: list[NetworkPolicyPeer] | None = None
    ports: list[NetworkPolicyPort] | None = None
class NetworkPolicyList(Model, kw_only=True):
    items: list[NetworkPolicy]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class NetworkPolicyPeer(Model, kw_only=True):
    ipBlock: IPBlock | None = None
    namespaceSelector: meta_v1.LabelSelector | None = None
    podSelector: meta_v1.LabelSelector | None = None
class NetworkPolicyPort(Model, kw_only=True):
    endPort: int | None = None
    port: util_intstr.IntOrString | None = None
    protocol: str | None = None
class NetworkPolicySpec(Model, kw_only=True):
    egress: list[NetworkPolicyEgressRule] | None = None
    ingress: list[NetworkPolicyIngressRule] | None = None
    podSelector: meta_v1.LabelSelector | None = None
    policyTypes: list[str] | None = None
class ParentReference(Model, kw_only=True):
    name: str
    resource: str
    group: str | None = None
    namespace: str | None = None
class ServiceBackendPort(Model, kw_only=True):
    name: str | None = None
    number: int | None = None
class ServiceCIDR(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    spec: ServiceCIDRSpec
    status: ServiceCIDRStatus | None = None
class ServiceCIDRList(Model, kw_only=True):
    items: list[ServiceCIDR]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class ServiceCIDRSpec(Model, kw_only=True):
    cidrs: list[str] | None = None
class ServiceCIDRStatus(Model, kw_only=True):
    conditions: list[meta_v1.Condition] | None = None
