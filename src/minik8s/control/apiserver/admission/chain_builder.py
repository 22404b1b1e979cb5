"""Creates the complete admission chain of an API server: built-in plugins, admission policies and webhooks.

Called by `core`.
"""

import random
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Any

import msgspec

from minik8s.api.documents import Document
from minik8s.api.request import Request
from minik8s.control.apiserver.admission.chain import AdmissionChain
from minik8s.control.apiserver.admission.corefile_warning import CorefileWarning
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
from minik8s.control.apiserver.admission.ingress_protection_warning import IngressProtectionWarning
from minik8s.control.apiserver.admission.namespace_auto_provision import NamespaceAutoProvision
from minik8s.control.apiserver.admission.network_policy_enforcement import NetworkPolicyEnforcement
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
from minik8s.control.apiserver.webhooks.webhook_credentials import Credential
from minik8s.kit.time.clock import Clock


class AdmissionDependencies(msgspec.Struct, frozen=True):
    """The components of an API server that admission plugins use."""

    cache: WatchCache
    served: ServedResources
    client: WebhookClient
    authorizer: Authorizer
    policy: RbacPolicy
    rng: random.Random
    clock: Clock
    call: Callable[[Request], Awaitable[Any]]  # calls the API as the API server itself
    observers: Sequence[Callable[[WebhookCallSample], None]] = ()  # called after every webhook call
    closing: list[Callable[[], Awaitable[None]]] = msgspec.field(default_factory=list)  # called at shutdown


def build_admission_chain(
    config: AdmissionConfig, around: AdmissionDependencies, *, service_cidr: str, has_running_pods: bool = True
) -> AdmissionChain:
    """Returns the chain of all enabled plugins, in upstream's order."""
    builtin = [
        *config.create_builtin_plugins(around.authorizer, around.served),
        *_build_configured_plugins(config, around),
    ]

    plugins: list[AdmissionPlugin] = []
    if config.is_enabled("NamespaceAutoProvision"):
        plugins.append(NamespaceAutoProvision(around.call))
    plugins += builtin
    plugins += _build_dynamic_plugins(config, around, builtin)
    plugins += [
        ServiceAddressAllocator(service_cidr=service_cidr, random=around.rng, node_ports=config.node_ports),
        EscalationCheck(around.authorizer, around.policy),
        DeviceAccessCheck(around.authorizer),
        PolicyParamAccessCheck(around.authorizer, around.served),
    ]

    if has_running_pods:
        plugins += [NetworkPolicyEnforcement(), IngressProtectionWarning(), CorefileWarning()]
    return AdmissionChain(plugins)


def _build_configured_plugins(
    config: AdmissionConfig, dependencies: AdmissionDependencies
) -> Iterator[AdmissionPlugin]:
    """Creates the plugins that need a configuration. They only validate, so their position only affects messages."""
    if config.image_policy and config.is_enabled("ImagePolicyWebhook"):
        image_policy = ImagePolicyWebhook(config.image_policy, clock=dependencies.clock, rng=dependencies.rng)
        dependencies.closing.append(image_policy.close)
        yield image_policy
    if config.is_enabled("EventRateLimit"):
        yield EventRateLimit(config.event_limits, dependencies.clock)


def _build_dynamic_plugins(
    config: AdmissionConfig, dependencies: AdmissionDependencies, builtin: Sequence[AdmissionPlugin]
) -> list[AdmissionPlugin]:
    """Creates the plugins for admission policies and webhooks.

    The `builtin` plugins run again after policies or webhooks have changed an object.
    """
    cache = dependencies.cache

    def policy_matcher(parse: Callable[[Document], Any], policies: Resource, bindings: Resource) -> PolicyMatcher:
        parsed_policies = ParsedConfigurationCache(cache, policies, parse)
        parsed_bindings = ParsedConfigurationCache(cache, bindings, parse_binding)
        return PolicyMatcher(parsed_policies, parsed_bindings, cache, dependencies.served, dependencies.authorizer)

    def webhook_dependencies(credentials: Mapping[str, Credential]) -> WebhookDependencies:
        return WebhookDependencies(
            client=dependencies.client,
            authorizer=dependencies.authorizer,
            versions=dependencies.served.served_versions,
            rng=dependencies.rng,
            observers=dependencies.observers,
            credentials=credentials,
        )

    policy_mutator = None
    if config.is_enabled("MutatingAdmissionPolicy"):
        matcher = policy_matcher(mutating_policies.parse, MUTATINGADMISSIONPOLICIES, MUTATINGADMISSIONPOLICYBINDINGS)
        policy_mutator = MutatingPolicies(matcher)
    webhook_mutator = None
    if config.is_enabled("MutatingAdmissionWebhook"):
        hooks = ParsedConfigurationCache(cache, MUTATINGWEBHOOKCONFIGURATIONS, webhooks.parse_webhooks)
        webhook_mutator = MutatingWebhooks(hooks, webhook_dependencies(config.mutating_credentials))
    plugins: list[AdmissionPlugin] = [MutationRounds(AdmissionChain(builtin), policy_mutator, webhook_mutator)]

    if config.is_enabled("ValidatingAdmissionPolicy"):
        matcher = policy_matcher(
            validating_policies.parse, VALIDATINGADMISSIONPOLICIES, VALIDATINGADMISSIONPOLICYBINDINGS
        )
        plugins.append(ValidatingPolicies(matcher))
    if config.is_enabled("ValidatingAdmissionWebhook"):
        hooks = ParsedConfigurationCache(cache, VALIDATINGWEBHOOKCONFIGURATIONS, webhooks.parse_webhooks)
        plugins.append(ValidatingWebhooks(hooks, webhook_dependencies(config.validating_credentials)))
    return plugins
