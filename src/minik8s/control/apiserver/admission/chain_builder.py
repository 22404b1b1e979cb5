"""Creates the complete admission chain of an API server: built-in plugins, admission policies and webhooks.

Called by `core`.
"""

import random
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Any

import msgspec

from minik8s.api.documents import Document
from minik8s.api.request import Request
from minik8s.control.apiserver.admission.chain import AdmissionChain
from minik8s.control.apiserver.admission.device_access import DeviceAccessCheck
from minik8s.control.apiserver.admission.dynamic import mutating_policies, validating_policies, webhooks
from minik8s.control.apiserver.admission.dynamic.configurations import ParsedConfigurationCache
from minik8s.control.apiserver.admission.dynamic.metrics import WebhookCallSample
from minik8s.control.apiserver.admission.dynamic.mutating_policies import MutatingPolicies
from minik8s.control.apiserver.admission.dynamic.mutation_rounds import MutationRounds
from minik8s.control.apiserver.admission.dynamic.policies import PolicyMatcher, parse_binding
from minik8s.control.apiserver.admission.dynamic.validating_policies import ValidatingPolicies
from minik8s.control.apiserver.admission.dynamic.webhooks import (
    MutatingWebhooks,
    ValidatingWebhooks,
    WebhookDependencies,
)
from minik8s.control.apiserver.admission.enabled_plugins import AdmissionConfig
from minik8s.control.apiserver.admission.escalation import EscalationCheck
from minik8s.control.apiserver.admission.event_rate_limit import EventRateLimit
from minik8s.control.apiserver.admission.image_policy_webhook import ImagePolicyWebhook
from minik8s.control.apiserver.admission.ingress_authentication_warning import IngressAuthenticationWarning
from minik8s.control.apiserver.admission.namespace_auto_provision import NamespaceAutoProvision
from minik8s.control.apiserver.admission.network_policy_warning import NetworkPolicyWarning
from minik8s.control.apiserver.admission.policy_param_access import PolicyParamAccessCheck
from minik8s.control.apiserver.admission.service_allocation import ServiceAddressAllocator
from minik8s.control.apiserver.authz.rbac import RbacPolicy
from minik8s.control.apiserver.reads.watch_cache import WatchCache
from minik8s.control.apiserver.request.admission import AdmissionPlugin
from minik8s.control.apiserver.request.authorization import Authorizer
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.resource_registry import ServedResources
from minik8s.control.apiserver.resources.mutatingadmissionpolicy import MUTATINGADMISSIONPOLICIES
from minik8s.control.apiserver.resources.mutatingadmissionpolicybinding import MUTATINGADMISSIONPOLICYBINDINGS
from minik8s.control.apiserver.resources.mutatingwebhookconfiguration import MUTATINGWEBHOOKCONFIGURATIONS
from minik8s.control.apiserver.resources.validatingadmissionpolicy import VALIDATINGADMISSIONPOLICIES
from minik8s.control.apiserver.resources.validatingadmissionpolicybinding import VALIDATINGADMISSIONPOLICYBINDINGS
from minik8s.control.apiserver.resources.validatingwebhookconfiguration import VALIDATINGWEBHOOKCONFIGURATIONS
from minik8s.control.apiserver.webhooks.webhook_client import WebhookClient
from minik8s.kit.time.clock import Clock


class AdmissionDependencies(msgspec.Struct, frozen=True):
    """The components of an API server that admission plugins use."""

    cache: WatchCache
    served: ServedResources
    client: WebhookClient
    authorizer: Authorizer
    policy: RbacPolicy  # of RBAC
    rng: random.Random
    clock: Clock
    call: Callable[[Request], Awaitable[Any]]  # calls the API as the API server itself
    observers: Sequence[Callable[[WebhookCallSample], None]] = ()  # called after every webhook call
    closing: list[Callable[[], Awaitable[None]]] = msgspec.field(default_factory=list)  # called at shutdown


def build_admission_chain(
    config: AdmissionConfig, around: AdmissionDependencies, *, service_cidr: str, has_running_pods: bool = True
) -> AdmissionChain:
    """Returns the chain of all enabled plugins, in upstream's order."""
    has_shared_network = config.allow_loopback_endpoints and has_running_pods
    builtin = [
        *config.create_builtin_plugins(around.authorizer, around.served),
        *_build_configured_plugins(config, around),
    ]
    return AdmissionChain(
        [
            *([NamespaceAutoProvision(around.call)] if config.is_enabled("NamespaceAutoProvision") else ()),
            *builtin,
            *_build_dynamic_plugins(config, around, builtin),
            ServiceAddressAllocator(service_cidr=service_cidr, random=around.rng, node_ports=config.node_ports),
            EscalationCheck(around.authorizer, around.policy),
            DeviceAccessCheck(around.authorizer),
            PolicyParamAccessCheck(around.authorizer, around.served),
            *([NetworkPolicyWarning()] if has_shared_network else ()),
            *([IngressAuthenticationWarning()] if has_running_pods else ()),
        ]
    )


def _build_configured_plugins(config: AdmissionConfig, around: AdmissionDependencies) -> Iterator[AdmissionPlugin]:
    """Creates the plugins that need a configuration. They only validate, so their position only affects messages."""
    if config.image_policy and config.is_enabled("ImagePolicyWebhook"):
        policy = ImagePolicyWebhook(config.image_policy, clock=around.clock, rng=around.rng)
        around.closing.append(policy.close)
        yield policy
    if config.is_enabled("EventRateLimit"):
        yield EventRateLimit(config.event_limits, around.clock)


def _build_dynamic_plugins(
    config: AdmissionConfig, around: AdmissionDependencies, builtin: Sequence[AdmissionPlugin]
) -> list[AdmissionPlugin]:
    """Creates the plugins for admission policies and webhooks.

    The `builtin` plugins run again after policies or webhooks have changed an object.
    """

    def policies(parse: Callable[[Document], Any], definitions: Resource, bindings: Resource) -> PolicyMatcher:
        parsed = ParsedConfigurationCache(around.cache, definitions, parse)
        bound = ParsedConfigurationCache(around.cache, bindings, parse_binding)
        return PolicyMatcher(parsed, bound, around.cache, around.served, around.authorizer)

    changing = MutatingPolicies(
        policies(mutating_policies.parse, MUTATINGADMISSIONPOLICIES, MUTATINGADMISSIONPOLICYBINDINGS)
    )
    judging = ValidatingPolicies(
        policies(validating_policies.parse, VALIDATINGADMISSIONPOLICIES, VALIDATINGADMISSIONPOLICYBINDINGS)
    )
    dependencies = (around.client, around.authorizer, around.served.served_versions, around.rng, around.observers)
    mutating = ParsedConfigurationCache(around.cache, MUTATINGWEBHOOKCONFIGURATIONS, webhooks.parse_webhooks)
    validating = ParsedConfigurationCache(around.cache, VALIDATINGWEBHOOKCONFIGURATIONS, webhooks.parse_webhooks)
    patching = MutatingWebhooks(mutating, WebhookDependencies(*dependencies, config.mutating_credentials))
    plugins: list[AdmissionPlugin] = [
        MutationRounds(
            AdmissionChain(builtin),
            changing if config.is_enabled("MutatingAdmissionPolicy") else None,
            patching if config.is_enabled("MutatingAdmissionWebhook") else None,
        )
    ]
    if config.is_enabled("ValidatingAdmissionPolicy"):
        plugins.append(judging)
    if config.is_enabled("ValidatingAdmissionWebhook"):
        plugins.append(
            ValidatingWebhooks(validating, WebhookDependencies(*dependencies, config.validating_credentials))
        )
    return plugins
