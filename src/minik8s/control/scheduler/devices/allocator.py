"""Finds devices for the ResourceClaims of a pod on one node. Pure.

The search tries the devices of a node for each request in turn, and goes back when a later request or constraint cannot
be satisfied. The first solution is used, as upstream: with the same objects, both select the same devices.
"""

from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from fractions import Fraction
from typing import Any

from minik8s.api.core_v1 import Node
from minik8s.api.meta_v1 import key_of
from minik8s.api.nodes.taints import tolerates
from minik8s.api.resource_v1 import DeviceClass, ResourceClaim
from minik8s.api.syntax.quantity import parse
from minik8s.control.scheduler.devices import capacity
from minik8s.control.scheduler.devices.allocated_devices import AllocatedDevices
from minik8s.control.scheduler.devices.bipartite_matching import has_complete_matching
from minik8s.control.scheduler.devices.constraints import AttributeConstraint
from minik8s.control.scheduler.devices.inventory import (
    DeviceId,
    DeviceInventory,
    OfferedDevice,
    Pool,
    is_available_on_node,
)
from minik8s.control.scheduler.devices.requests import (
    DEVICES_MAX,
    AllocationError,
    ParsedDeviceRequest,
    RequestAlternatives,
    parse_claim_requests,
)

DeviceSelector = Callable[[OfferedDevice], tuple[bool, int]]
"""A compiled CEL expression. Returns its value and the cost of the evaluation. Raises ValueError if that fails."""

SelectorCompiler = Callable[[str], DeviceSelector]
"""Compiles a CEL expression. Raises ValueError."""

STEPS_MAX = 200_000
"""The number of devices that are tried for one pod. Its scheduling then fails, as it would delay all other pods."""

_CEL_COST_PER_STEP = 10  # takes about as long as one step
_FOUND, _NONE, _TOO_MANY = "found", "none", "too many devices"

_Steps = Generator[Any, str, str]
"""A part of the search, which yields other parts and gets their results: pods may have hundreds of claims."""


class _NotEnoughDevices(Exception):
    """The node has too few devices for the claims, so that the rest of the search is useless."""


class InvalidPools(Exception):
    """The claims cannot be allocated on a node, and some of its pools are invalid."""


@dataclass(frozen=True, slots=True)
class SelectedDevice:
    """A device that a request gets."""

    request: ParsedDeviceRequest
    device: OfferedDevice
    consumed: Mapping[str, str] | None = None  # capacity; None: the claim has the whole device


class Allocator:
    """Allocates the claims of one pod on one node after the other. Create a new one for each scheduling cycle."""

    def __init__(
        self,
        claims: Sequence[ResourceClaim],
        *,
        inventory: DeviceInventory,
        allocated: AllocatedDevices,
        classes: Mapping[str, DeviceClass],
        compile_selector: SelectorCompiler,
    ) -> None:
        """Raises AllocationError if the claims cannot be allocated on any node."""
        self.claims = claims
        self.requests = [parse_claim_requests(claim, classes) for claim in claims]
        self.inventory = inventory
        self.allocated = allocated
        self._steps = STEPS_MAX
        self._node = ""  # the one whose devices are tried
        self._classes = classes
        self._compile = compile_selector
        self._selectors: dict[str, DeviceSelector] = {}
        self._counters: dict[tuple[str, str], dict[tuple[str, str], Fraction]] = {}

    def with_claim(self, claim: ResourceClaim) -> "Allocator":
        """Returns an allocator for the same claims and one more, which is the last."""
        return Allocator(
            [*self.claims, claim],
            inventory=self.inventory,
            allocated=self.allocated,
            classes=self._classes,
            compile_selector=self._compile,
        )

    def allocate(self, node: Node) -> list[list[SelectedDevice]] | None:
        """Returns the devices for each claim; None if there are not enough on the node.

        Raises AllocationError if no node can satisfy the claims, and InvalidPools.
        """
        self._node = node.metadata.name
        pools = self.inventory.pools_for_node(node)
        search = _DeviceSearch(self, node, pools)
        if search.run():
            return search.selected
        if any(pool.error for pool in pools):
            raise InvalidPools("invalid resource pools were encountered")
        return None

    def matches_request(self, request: ParsedDeviceRequest, device: OfferedDevice) -> bool:
        """Whether a device has the properties that a request and its class demand."""
        return self.matches_selectors(request.selectors(), device)

    def matches_selectors(self, selectors: Iterable[tuple[str, int, str]], device: OfferedDevice) -> bool:
        """Whether CEL expressions, each with its owner and index, select a device. Raises AllocationError."""
        for owner, index, expression in selectors:
            result = device.matches.get(expression)
            if result is None:
                result = device.matches.put(expression, self._evaluate_selector(expression, device))
            if isinstance(result, str):
                raise AllocationError(f"{owner}: selector #{index}: {result}")
            if not result:
                return False
        return True

    def unused_counters(self, pool: Pool) -> dict[tuple[str, str], Fraction]:
        """Returns the amounts that allocated devices leave, by counter set and counter."""
        key = pool.driver, pool.name
        if key not in self._counters:
            left = {
                (name, counter): value for name, each in pool.counter_sets.items() for counter, value in each.items()
            }
            for device in self.inventory.devices_of(*key):
                if self.allocated.is_exclusively_allocated(device.id) or self.allocated.is_shared(device.id):
                    for place, amount in counter_consumption(device):
                        left[place] = left.get(place, Fraction()) - amount
            self._counters[key] = left
        return self._counters[key]

    def spend_search_steps(self, steps: int) -> None:
        """Counts steps of the search. Raises AllocationError if there were too many."""
        self._steps -= steps
        if self._steps < 0:
            raise AllocationError(f"node {self._node}: timed out trying to allocate devices")

    def _evaluate_selector(self, expression: str, device: OfferedDevice) -> bool | str:
        """Returns whether an expression selects a device, or why that cannot be determined."""
        try:
            selector = self._selectors.get(expression) or self._compile(expression)
        except ValueError as error:
            return f"CEL compile error: {error}"
        self._selectors[expression] = selector
        try:
            result, cost = selector(device)
        except ValueError as error:
            return f"CEL runtime error: {error}"
        self._steps -= cost // _CEL_COST_PER_STEP  # The next step fails if this was too much: the result is kept.
        return result


def counter_consumption(device: OfferedDevice) -> Iterable[tuple[tuple[str, str], Fraction]]:
    """Returns the amounts that a device takes from shared counters, by counter set and counter."""
    for name, counters in device.consumes.items():
        for counter, amount in counters.items():
            yield (name, counter), amount


@dataclass(slots=True)
class _DeviceSearch:
    """The search for devices on one node. What it selects is undone when it has to go back."""

    of: Allocator
    node: Node
    pools: Sequence[Pool]
    selected: list[list[SelectedDevice]] = field(default_factory=list)
    candidates: list[tuple[Pool, OfferedDevice]] = field(default_factory=list)
    requests: list[list[RequestAlternatives]] = field(default_factory=list)
    constraints: list[list[AttributeConstraint]] = field(default_factory=list)
    taken: dict[DeviceId, list[int]] = field(default_factory=dict)  # device → claims, by index
    shares: dict[DeviceId, list[Mapping[str, Fraction]]] = field(default_factory=dict)
    counters: dict[tuple[str, str, str, str], Fraction] = field(default_factory=dict)
    tried: int = 0  # number of devices
    tried_at_check: int = 0  # a search that never goes back tries fewer
    hopeless: set[int] = field(default_factory=set)  # ids of alternatives for which there are too few devices

    def run(self) -> bool:
        """Selects devices for all claims. Returns whether that was possible."""
        self.candidates = [(pool, device) for pool in self.pools for device in pool.devices]
        for claim, requests in zip(self.of.claims, self.of.requests, strict=True):
            self.requests.append([self._resolve_all_mode_alternatives(alternatives) for alternatives in requests])
            least = sum(min(request.count for request in each.requests) for each in self.requests[-1])
            if least > DEVICES_MAX:
                why = f"number of requested devices {least} exceeds the claim limit of {DEVICES_MAX}"
                raise AllocationError(f"claim {key_of(claim)}: {why}")
            self.tried_at_check += (least + 1) * len(self.candidates)
            self.constraints.append(_claim_constraints(claim))
            self.selected.append([])
        try:
            return _run_search_steps(self._allocate_requests(0, 0)) == _FOUND
        except _NotEnoughDevices:
            return False

    def _resolve_all_mode_alternatives(self, alternatives: RequestAlternatives) -> RequestAlternatives:
        """Determines the devices of requests for all of them."""
        if not any(request.wants_all_devices for request in alternatives.requests):
            return alternatives
        return RequestAlternatives(
            [self._resolve_all_mode_request(each) for each in alternatives.requests], alternatives.is_list
        )

    def _resolve_all_mode_request(self, request: ParsedDeviceRequest) -> ParsedDeviceRequest:
        if not request.wants_all_devices:
            return request
        for pool in self.pools:
            if pool.is_incomplete or pool.error:
                state = "being updated" if pool.is_incomplete else "invalid"
                why = f"asks for all devices, but resource pool {pool} is currently {state}"
                raise AllocationError(f"claim {request.claim}, request {request.name}: {why}")
        self.of.spend_search_steps(len(self.candidates))
        chosen = [device for _, device in self.candidates if self._is_suitable(request, device)]
        return ParsedDeviceRequest(request.claim, request.name, request.device_class, request.spec, len(chosen), chosen)

    def _allocate_requests(self, claim: int, number: int) -> _Steps:
        """Satisfies the request with this number, and all that follow."""
        if claim == len(self.requests):
            return _FOUND
        if number == len(self.requests[claim]):
            result = yield self._allocate_requests(claim + 1, 0)
            # Other devices for this claim may help if the next one has alternatives.
            return _NONE if result == _TOO_MANY else result
        results = []
        for request in self.requests[claim][number].requests:
            if request.wants_all_devices and not request.chosen:
                results.append(_NONE)
                continue
            results.append((yield self._allocate_devices(claim, number, request, 0, 0)))
            if results[-1] == _FOUND:
                return _FOUND
        return _TOO_MANY if set(results) == {_TOO_MANY} else _NONE

    def _allocate_devices(
        self, claim: int, number: int, request: ParsedDeviceRequest, index: int, start: int
    ) -> _Steps:
        """Selects the devices of a request from `index` on, of the candidates from `start` on."""
        if index == request.count:
            return (yield self._allocate_requests(claim, number + 1))
        if len(self.selected[claim]) + request.count - index > DEVICES_MAX:
            return _TOO_MANY
        if request.chosen is not None:
            options: Iterable[tuple[int, OfferedDevice]] = ((0, request.chosen[index]),)
        else:
            options = ((at, self.candidates[at][1]) for at in range(start, len(self.candidates)))
        for at, device in options:
            self._count_search_step()
            if id(request) in self.hopeless:
                return _NONE
            if not self._try_select_device(claim, request, device):
                continue
            result = yield self._allocate_devices(claim, number, request, index + 1, at + 1)
            if result == _FOUND:
                return _FOUND
            self._undo_last_selection(claim)
            if result == _TOO_MANY:
                return _TOO_MANY
        return _NONE

    def _count_search_step(self) -> None:
        """Counts a device that is tried. Ends a long search if the node has too few devices."""
        self.of.spend_search_steps(1)
        self.tried += 1
        if self.tried == self.tried_at_check and not self._has_enough_devices():
            raise _NotEnoughDevices

    def _has_enough_devices(self) -> bool:
        """Whether each request could get devices for itself, regardless of constraints and counters.

        Notes alternatives that have too few devices, so that the search skips them.
        """
        options: list[set[int]] = []
        for alternatives in (each for requests in self.requests for each in requests):
            if any(request.wants_all_devices or request.has_admin_access for request in alternatives.requests):
                continue
            try:
                suitable = [(request, self._suitable_devices(request)) for request in alternatives.requests]
            except AllocationError:
                return True  # The search reports the error if it concerns the devices that are tried.
            possible = [(request, found) for request, found in suitable if found is None or len(found) >= request.count]
            self.hopeless.update({id(request) for request, _ in suitable} - {id(request) for request, _ in possible})
            if not possible:
                return False
            if all(found is not None for _, found in possible):
                union = {at for _, found in possible for at in found or ()}
                options += [union] * min(request.count for request, _ in possible)
        return has_complete_matching(options)

    def _suitable_devices(self, request: ParsedDeviceRequest) -> set[int] | None:
        """Returns the candidates that a request could get, by index; None if one can be shared."""
        found = set()
        for at, (_, device) in enumerate(self.candidates):
            if device.is_shareable:
                if self.of.matches_request(request, device):
                    return None  # The search may have taken parts of it, which it can give back.
            elif not self.of.allocated.is_exclusively_allocated(device.id) and self._is_suitable(request, device):
                found.add(at)
        return found

    def _is_suitable(self, request: ParsedDeviceRequest, device: OfferedDevice) -> bool:
        """Whether a request can get a device, if nobody else has it."""
        if not self.of.matches_request(request, device):
            return False
        if device.slice.spec.perDeviceNodeSelection and not is_available_on_node(self.node, device.device):
            return False
        offer = device.device.capacity or {}
        if not offer and not request.capacity:
            return True
        consumed = capacity.consumed_capacity(request.capacity, offer)
        return consumed is not None and capacity.fits_capacity(consumed, offer, *self._used_capacities(device))

    def _used_capacities(self, device: OfferedDevice) -> Sequence[Mapping[str, Fraction]]:
        return self.of.allocated.used_capacity(device.id), *self.shares.get(device.id, ())

    def _try_select_device(self, claim: int, request: ParsedDeviceRequest, device: OfferedDevice) -> bool:
        """Selects a device for a request. Returns whether that is possible."""
        users = self.taken.get(device.id, ())
        if (
            claim in users
            if request.has_admin_access
            else users or self.of.allocated.is_exclusively_allocated(device.id)
        ):
            return False
        if not self._is_suitable(request, device) or not _is_tolerated(request, device):
            return False
        if not self._satisfies_constraints(claim, request, device):
            return False
        if not self._try_consume_shared_counters(device):
            for constraint in self.constraints[claim]:
                constraint.remove_last_device(request.name)
            return False
        consumed = None
        if device.is_shareable:
            consumed = capacity.consumed_capacity(request.capacity, device.device.capacity or {}) or {}
            amounts = {name: parse(amount) for name, amount in consumed.items()}
            self.shares.setdefault(device.id, []).append(amounts)
        else:
            self.taken.setdefault(device.id, []).append(claim)
        self.selected[claim].append(SelectedDevice(request, device, consumed))
        return True

    def _undo_last_selection(self, claim: int) -> None:
        """Undoes the last selection for a claim."""
        last = self.selected[claim].pop()
        for constraint in self.constraints[claim]:
            constraint.remove_last_device(last.request.name)
        uses = self.shares if last.device.is_shareable else self.taken
        uses[last.device.id].pop()
        if not uses[last.device.id]:
            del uses[last.device.id]
        if self._consumes_counters(last.device):
            self._adjust_counters(last.device, -1)

    def _satisfies_constraints(self, claim: int, request: ParsedDeviceRequest, device: OfferedDevice) -> bool:
        for index, constraint in enumerate(self.constraints[claim]):
            if constraint.try_add_device(device, request.name):
                continue
            if request.wants_all_devices:
                why = f"cannot add device {device.id} because a claim constraint would not be satisfied"
                raise AllocationError(f"claim {request.claim}, request {request.name}: {why}")
            for earlier in self.constraints[claim][:index]:
                earlier.remove_last_device(request.name)
            return False
        return True

    def _consumes_counters(self, device: OfferedDevice) -> bool:
        """Whether a device takes from shared counters: a shared one does so once."""
        is_used = device.is_shareable and (self.of.allocated.is_shared(device.id) or device.id in self.shares)
        return bool(device.consumes) and not is_used

    def _try_consume_shared_counters(self, device: OfferedDevice) -> bool:
        """Takes what a device consumes from the shared counters of its pool. Returns whether enough is left."""
        if not self._consumes_counters(device):
            return True
        pool = next(pool for pool in self.pools if (pool.driver, pool.name) == device.id[:2])
        unused = self.of.unused_counters(pool)
        if any(amount < 0 for amount in unused.values()):
            return False
        for place, amount in counter_consumption(device):
            if self.counters.get((*device.id[:2], *place), 0) + amount > unused[place]:
                return False
        self._adjust_counters(device, 1)
        return True

    def _adjust_counters(self, device: OfferedDevice, sign: int) -> None:
        for place, amount in counter_consumption(device):
            key = (*device.id[:2], *place)
            self.counters[key] = self.counters.get(key, Fraction()) + sign * amount


def _run_search_steps(search: _Steps) -> str:
    """Runs a search with all its parts, and returns its result."""
    running, result = [search], None
    while running:
        try:
            part = running[-1].send(result)  # type: ignore[arg-type]  # None starts a part
        except StopIteration as end:
            running.pop()
            result = end.value
        else:
            running.append(part)
            result = None
    assert result is not None
    return result


def _claim_constraints(claim: ResourceClaim) -> list[AttributeConstraint]:
    constraints = []
    devices = claim.spec.devices
    for index, each in enumerate((devices and devices.constraints) or ()):
        attribute = each.matchAttribute or each.distinctAttribute
        if attribute is None:
            why = "empty constraint (unsupported constraint type?)"
            raise AllocationError(f"claim {key_of(claim)}, constraint #{index}: {why}")
        constraints.append(AttributeConstraint(attribute, each.requests or (), is_distinct=not each.matchAttribute))
    return constraints


def _is_tolerated(request: ParsedDeviceRequest, device: OfferedDevice) -> bool:
    """Whether a request tolerates the device's taints."""
    return all(
        taint.effect not in ("NoSchedule", "NoExecute")
        or any(tolerates(toleration, taint) for toleration in request.spec.tolerations or ())
        for taint in device.device.taints or ()
    )
