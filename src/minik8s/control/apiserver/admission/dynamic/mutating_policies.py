"""Applies MutatingAdmissionPolicies, which change objects by CEL expressions, to write requests.

An expression returns an apply configuration or a JSON patch.
"""

import copy
from collections.abc import Iterator
from typing import Any

import msgspec

from minik8s.api.errors import Cause, StatusError
from minik8s.control.apiserver.admission.dynamic.expressions import RequestCelEvaluator
from minik8s.control.apiserver.admission.dynamic.policies import (
    AdmissionPolicy,
    PolicyEvaluation,
    PolicyMatcher,
    parse_policy,
)
from minik8s.control.apiserver.admission.dynamic.requests import OTHER_KINDS, VersionedAdmissionRequest
from minik8s.control.apiserver.admission.dynamic.webhooks import adopt_mutated_object
from minik8s.control.apiserver.bodies import patch
from minik8s.control.apiserver.cel import CelError, Program
from minik8s.control.apiserver.cel.json_values import to_json
from minik8s.control.apiserver.fields import topology_builtin, topology_custom, typed_values
from minik8s.control.apiserver.fields.topology import (
    AtomicTopology,
    DeducedTopology,
    ListTopology,
    Node,
    ObjectTopology,
)
from minik8s.control.apiserver.request.admission import EVERYTHING, AdmissionAttributes, AdmissionPlugin
from minik8s.control.apiserver.resource import Document, Resource

JSON_PATCH, APPLY = "JSONPatch", "ApplyConfiguration"
_FIELDS = {JSON_PATCH: "jsonPatch", APPLY: "applyConfiguration"}
_PATCH_FIELDS = frozenset({"op", "path", "from", "value"})


class MutatingPolicy(msgspec.Struct, frozen=True):
    """A parsed MutatingAdmissionPolicy, with its mutations as (patch type, program)."""

    policy: AdmissionPolicy
    mutations: tuple[tuple[str, Program], ...] = ()


def parse(document: Document) -> MutatingPolicy:
    """Parses a MutatingAdmissionPolicy. If an expression does not compile, the policy fails when it is applied."""
    policy = parse_policy(document)
    try:
        mutations = tuple(
            (each["patchType"], policy.compile(each.get(_FIELDS[each["patchType"]], {}).get("expression", "")))
            for each in policy.spec.get("mutations", ())
        )
    except CelError as error:
        return MutatingPolicy(
            AdmissionPolicy(
                policy.name, policy.spec, policy.conditions, policy.variables, policy.compile_error or error
            )
        )
    return MutatingPolicy(policy, mutations)


class MutatingPolicies(AdmissionPlugin):
    """The admission plugin MutatingAdmissionPolicy: runs all policies, sorted by name.

    As k8s.io/apiserver/pkg/admission/plugin/policy/mutating: policies with `reinvocationPolicy: IfNeeded` run again if
    the object was changed after them.
    """

    on_create = on_update = EVERYTHING

    def __init__(self, policies: PolicyMatcher) -> None:
        self._policies = policies

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Changes the document in place. Raises StatusError."""
        if attributes.subresource in OTHER_KINDS:
            return
        policies = self._policies.policies.current_objects()
        applied: list[tuple[MutatingPolicy, Document]] = []
        for each in policies:
            if await self._apply_policy(each, document, attributes):
                applied.append((each, copy.deepcopy(document)))
        for each, state in applied:
            if each.policy.spec.get("reinvocationPolicy") == "IfNeeded" and state != document:
                await self._apply_policy(each, document, attributes)

    async def reinvoke(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Runs the policies with `reinvocationPolicy: IfNeeded` once more."""
        if attributes.subresource in OTHER_KINDS:
            return
        for each in self._policies.policies.current_objects():
            if each.policy.spec.get("reinvocationPolicy") == "IfNeeded":
                await self._apply_policy(each, document, attributes)

    async def _apply_policy(self, policy: MutatingPolicy, document: Document, attributes: AdmissionAttributes) -> bool:
        """Applies one policy. Returns whether it matched the request. Raises StatusError."""
        was_meant = False
        async for case in self._policies.matching_evaluations(policy, document, attributes):
            was_meant = True
            try:
                if case.scope is None:
                    raise CelError(case.failure)
                await _apply_mutations(policy, case.scope, document, attributes)
            except CelError as error:
                if not case.policy.ignores_failure:
                    raise _policy_denial_error(case, error.message, attributes) from None
        return was_meant


class ReinvokedMutatingPolicies(AdmissionPlugin):
    """Runs mutating policies once more after webhooks have changed an object."""

    on_create = on_update = EVERYTHING

    def __init__(self, policies: MutatingPolicies) -> None:
        self._policies = policies

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises StatusError."""
        await self._policies.reinvoke(document, attributes)


async def _apply_mutations(
    policy: MutatingPolicy, scope: RequestCelEvaluator, document: Document, attributes: AdmissionAttributes
) -> None:
    """Applies all mutations of a policy, or none. Raises CelError."""
    shown = scope.shown
    before = shown.object
    for kind, program in policy.mutations:
        try:
            value = to_json(await scope.evaluate(program), scope.budget.sub_budget())
            shown.object = (
                _apply_json_patch(shown, value) if kind == JSON_PATCH else _merge_apply_configuration(shown, value)
            )
        except CelError as error:
            shown.object = before
            raise CelError(f"expression '{program.source.strip()}' resulted in error: {error.message}") from None
        scope.bindings["object"] = shown.object
    try:
        if shown.object != before:
            await adopt_mutated_object(shown, document, attributes)
    except StatusError as error:
        raise CelError(error.message) from None


def _apply_json_patch(shown: VersionedAdmissionRequest, operations: Any) -> Document:
    if not isinstance(operations, list) or not all(
        isinstance(each, dict) and each.keys() <= _PATCH_FIELDS for each in operations
    ):
        raise CelError("the expression must evaluate to a list of JSONPatch")
    try:
        changed = patch.apply_json_patch(copy.deepcopy(shown.object), operations)
    except (patch.PatchFailed, RecursionError) as error:
        raise CelError(f"JSON patch failed: {error}") from None
    if not isinstance(changed, dict):
        raise CelError("the result of the patch is not an object")
    return changed


def _merge_apply_configuration(shown: VersionedAdmissionRequest, config: Any) -> Document:
    if not isinstance(config, dict):
        raise CelError("the expression must evaluate to an Object")
    topology = _resource_merge_topology(shown.view.resource or shown.version)
    if atomic := list(_atomic_field_paths(topology, config, "")):
        what = "may not mutate atomic arrays, maps or structs"
        raise CelError(f"error applying patch: invalid ApplyConfiguration: {what}: {', '.join(atomic)}")
    merged: Document = typed_values.merge(topology, copy.deepcopy(shown.object), config)
    return merged


def _resource_merge_topology(resource: Resource) -> ObjectTopology:
    return (
        topology_custom.kind_topology(resource.custom.schema)
        if resource.custom
        else topology_builtin.kind_topology(resource.model)
    )


def _atomic_field_paths(node: Node, value: Any, path: str) -> Iterator[str]:
    """Returns the paths of atomic fields that an apply configuration sets, which is not allowed."""
    if isinstance(node, AtomicTopology | DeducedTopology):
        if isinstance(node, AtomicTopology) and isinstance(value, list | dict):
            yield path
    elif isinstance(node, ObjectTopology) and isinstance(value, dict):
        for name, each in value.items():
            yield from _atomic_field_paths(node.child_topology(name), each, f"{path}.{name}")
    elif isinstance(node, ListTopology) and isinstance(value, list):
        for index, each in enumerate(value):
            yield from _atomic_field_paths(node.item, each, f"{path}[{index}]")


def _policy_denial_error(case: PolicyEvaluation, why: str, attributes: AdmissionAttributes) -> StatusError:
    message = f"policy '{case.policy.name}' with binding '{case.binding.name}' denied request: {why}"
    refusal = attributes.forbidden_error(message, [Cause("", message)])
    refusal.reason, refusal.code = "Invalid", 422
    return refusal
