"""Which devices claims get. The ids of cases are the names of upstream's for the same behaviour."""

import pytest

from minik8s.control.scheduler.devices import allocator
from minik8s.control.scheduler.devices.allocator import Allocator, InvalidPools
from minik8s.control.scheduler.devices.inventory import DeviceInventory
from minik8s.control.scheduler.devices.requests import AllocationError
from tests.control.scheduler.devices.offers import (
    DRIVER,
    HERE,
    allocations,
    claim,
    device,
    device_class,
    devices_of,
    offer,
    used,
    wanted,
)

SMALL, LARGE = device("small", 10), device("large", 40)
BIG = f'device.attributes["{DRIVER}"].memory >= 40'
TWO = [offer(device("a"), device("b"))]
TAINT = {"key": "broken", "value": "yes", "effect": "NoSchedule"}
TAINTED = [offer(device("a", taints=[TAINT]), device("b"))]
MODELS = [offer(*(device(name, attributes={"model": {"string": name[0]}}) for name in ("a1", "b1", "b2", "c1")))]
SAME = {"matchAttribute": f"{DRIVER}/model"}
DIFFERENT = {"distinctAttribute": f"{DRIVER}/model"}
IN_ZONE = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "zone", "operator": "In", "values": ["a"]}]}]}
ELSEWHERE = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "zone", "operator": "In", "values": ["b"]}]}]}


def part(name, memory, **fields):
    counters = {"memory": {"value": f"{memory}Gi"}}
    return device(name, memory, consumesCounters=[{"counterSet": "gpu-0", "counters": counters}], **fields)


COUNTERS = offer(
    name="s0", count=2, devices=None, sharedCounters=[{"name": "gpu-0", "counters": {"memory": {"value": "40Gi"}}}]
)
PARTS = [COUNTERS, offer(part("whole", 40), part("half-0", 20), part("half-1", 20), part("rest", 10), count=2)]


@pytest.mark.parametrize(
    ("slices", "claims", "expected"),
    [
        pytest.param(TWO, [], [], id="no-claims-to-allocate"),
        pytest.param(TWO, [claim(wanted())], ["a"], id="simple"),
        pytest.param([offer(device("a"), nodeName="n2")], [claim(wanted())], None, id="other-node"),
        pytest.param([], [claim(wanted())], None, id="no-slices"),
        pytest.param(TWO, [claim(wanted(3))], None, id="not-enough-suitable-devices"),
        pytest.param([offer(SMALL, LARGE)], [claim(wanted(1, BIG), wanted())], ["large small"], id="small-and-large"),
        pytest.param(
            [offer(LARGE, SMALL)],
            [claim(wanted(), wanted(1, BIG))],
            ["small large"],
            id="small-and-large-backtrack-requests",
        ),
        pytest.param(
            [offer(LARGE, SMALL)],
            [claim(wanted()), claim(wanted(1, BIG), name="c2")],
            ["small", "large"],
            id="small-and-large-backtrack-claims",
        ),
        pytest.param(
            [offer(device("b"), name="s2", count=2), offer(device("a"), name="s1", count=2)],
            [claim(wanted(2))],
            ["a b"],
            id="devices-split-across-different-slices",
        ),
        pytest.param(
            [offer(device("old")), offer(device("new"), name="s2", generation=2)],
            [claim(wanted())],
            ["new"],
            id="obsolete-slice",
        ),
        pytest.param([offer(device("a"), count=2)], [claim(wanted())], None, id="no-allocation-from-incomplete-pools"),
        pytest.param(TWO, [claim(wanted(0))], ["a b"], id="all-devices-single"),
        pytest.param(TWO, [claim(wanted(0), wanted())], None, id="all-devices-no-solution"),
        pytest.param(
            [*TWO, offer(device("c"), pool="z", name="s2")],
            [claim(wanted(1, f'device.attributes["{DRIVER}"].?x.orValue(1) == 1'), wanted(2))],
            ["a b c"],
            id="check-combinations-within-single-request-multiple-pools-multiple-slices",
        ),
        pytest.param([offer(device("a"), allNodes=True)], [claim(wanted())], ["a"], id="network-attached-device"),
        pytest.param(
            [offer(device("a"), nodeSelector=ELSEWHERE)],
            [claim(wanted())],
            None,
            id="unsuccessful-allocation-network-attached-device",
        ),
        pytest.param(
            [
                offer(
                    device("a", nodeName="n2"),
                    device("b", nodeSelector=ELSEWHERE),
                    device("c", nodeSelector=IN_ZONE),
                    device("d", allNodes=True),
                    perDeviceNodeSelection=True,
                )
            ],
            [claim(wanted(2))],
            ["c d"],
            id="partitionable-devices-per-device-node-selection-node-selector-multiple-devices",
        ),
        pytest.param(MODELS, [claim(wanted(2), constraints=[SAME])], ["b1 b2"], id="with-constraint"),
        pytest.param(TWO, [claim(wanted(), constraints=[SAME])], None, id="with-constraint-non-existent-attribute"),
        pytest.param(
            MODELS,
            [claim(wanted(), wanted(2), constraints=[SAME | {"requests": ["r1"]}])],
            ["a1 b1 b2"],
            id="with-constraint-for-request",
        ),
        pytest.param(MODELS, [claim(wanted(3), constraints=[DIFFERENT])], ["a1 b1 c1"], id="with-distinct-constraints"),
        pytest.param(MODELS, [claim(wanted(4), constraints=[DIFFERENT])], None, id="distinct-constraint-unsatisfied"),
        pytest.param(
            [offer(SMALL)], [claim([wanted(1, BIG), wanted()])], ["small"], id="prioritized-list-first-unavailable"
        ),
        pytest.param([offer(SMALL)], [claim([wanted(1, BIG), wanted(2)])], None, id="prioritized-list-non-available"),
        pytest.param(
            TWO,
            [claim([wanted(2), wanted(1)], wanted())],
            ["a b"],
            id="prioritized-list-with-backtracking",
        ),
        pytest.param(
            [offer(*(device(f"d{number:02}") for number in range(40)))],
            [claim([wanted(30), wanted(2)], wanted(5))],
            [" ".join(f"d{number:02}" for number in range(7))],
            id="prioritized-list-max-allocation-limit-request",
        ),
        pytest.param(TAINTED, [claim(wanted())], ["b"], id="tainted-one-device"),
        pytest.param(TAINTED, [claim(wanted(0))], None, id="tainted-all-devices-single"),
        pytest.param(
            TAINTED,
            [claim(wanted(tolerations=[{"key": "broken", "operator": "Exists"}]))],
            ["a"],
            id="tainted-two-devices-tolerated",
        ),
        pytest.param(
            [offer(device("a", taints=[TAINT | {"effect": "None"}]))], [claim(wanted())], ["a"], id="tainted-no-effect"
        ),
        pytest.param(PARTS, [claim(wanted())], ["whole"], id="partitionable-devices-single-device"),
        pytest.param(PARTS, [claim(wanted(2))], ["half-0 half-1"], id="partitionable-devices-multiple-devices"),
        pytest.param(PARTS, [claim(wanted(3))], None, id="partitionable-devices-no-capacity-available"),
        pytest.param(
            [offer(device("a", bindingConditions=["ready"]), pool="a"), offer(device("b"), pool="b", name="s2")],
            [claim(wanted())],
            ["b"],
            id="binding-conditions-with-and-without",
        ),
    ],
)
def test_claims_get_devices_as_upstream_selects_them(slices, claims, expected):
    assert devices_of(slices, claims) == expected


@pytest.mark.parametrize(
    ("slices", "asked", "allocated", "expected"),
    [
        pytest.param(TWO, wanted(), used("a"), "b", id="already-allocated-devices"),
        pytest.param(TWO, wanted(0), used("a"), None, id="all-devices-some-allocated"),
        pytest.param(TWO, wanted(0, adminAccess=True), used("a"), "a b", id="all-devices-some-allocated-admin-access"),
        pytest.param(TWO, wanted(), used({"device": "a", "adminAccess": True}), "a", id="admin-access-does-not-count"),
        pytest.param(PARTS, wanted(), used("half-0"), "half-1", id="partitionable-devices-half-used"),
        pytest.param(PARTS, wanted(), used("whole"), None, id="partitionable-devices-overallocated-capacity-pool"),
    ],
)
def test_devices_allocated_to_other_claims_are_not_available(slices, asked, allocated, expected):
    assert devices_of(slices, [claim(asked)], allocated=allocated) == (expected and [expected])


SHARED = {"allowMultipleAllocations": True}
POLICY = {"default": "1Gi", "validRange": {"min": "2Gi", "step": "2Gi"}}


def shared(policy=None):
    return [
        offer(
            device(
                "a", **SHARED, capacity={"memory": {"value": "10Gi"} | ({"requestPolicy": policy} if policy else {})}
            )
        )
    ]


@pytest.mark.parametrize(
    ("policy", "requested", "in_use", "expected"),
    [
        pytest.param(None, None, None, "10Gi", id="without-policy-without-capacity-request"),
        pytest.param(None, None, "1Gi", None, id="without-policy-without-capacity-request-block"),
        pytest.param(None, "4Gi", "6Gi", "4Gi", id="with-allocated-capacity-use-remaining"),
        pytest.param(None, "4Gi", "7Gi", None, id="all-in-use-insufficient"),
        pytest.param(POLICY, None, None, "1Gi", id="with-policy-without-capacity-request"),
        pytest.param(POLICY, "1", None, "2Gi", id="with-range-policy-with-capacity-request"),
        pytest.param(POLICY, "3Gi", None, "4Gi", id="with-range-policy-step"),
        pytest.param({"validValues": ["2Gi", "8Gi"]}, "3Gi", None, "8Gi", id="with-valid-values-policy-round-up"),
        pytest.param({"validValues": ["2Gi", "8Gi"]}, "9Gi", None, None, id="with-request-over-max-sharing-policy"),
    ],
)
def test_a_shared_device_gives_each_claim_a_part_of_its_capacity(policy, requested, in_use, expected):
    asked = wanted(**({"capacity": {"requests": {"memory": requested}}} if requested else {}))
    others = [{"device": "a", "shareID": "x", "consumedCapacity": {"memory": in_use}}] if in_use else []
    made = allocations(shared(policy), [claim(asked)], allocated=used(*others))
    result = {"request": "r0", "driver": DRIVER, "pool": "n1", "device": "a", "shareID": "share"}
    assert made == (
        expected and [{"devices": {"results": [result | {"consumedCapacity": {"memory": expected}}]}, **_on("n1")}]
    )


def _on(node):
    fields = [{"key": "metadata.name", "operator": "In", "values": [node]}]
    return {"nodeSelector": {"nodeSelectorTerms": [{"matchFields": fields}]}}


def test_an_allocation_has_the_configuration_of_classes_and_claims():
    opaque = [{"driver": DRIVER, "parameters": {"number": number}} for number in range(4)]
    classes = [device_class(config=[{"opaque": opaque[0]}])]
    configs = [
        {"opaque": opaque[1]},
        {"opaque": opaque[2], "requests": ["r1"]},
        {"opaque": opaque[3], "requests": ["x"]},
    ]
    slices = [offer(device("a"), device("b"), nodeSelector=IN_ZONE)]
    [made] = allocations(slices, [claim(wanted(), wanted(), config=configs)], classes=classes)
    assert made["nodeSelector"] == IN_ZONE
    assert made["devices"]["config"] == [
        {"source": "FromClass", "requests": ["r0", "r1"], "opaque": opaque[0]},
        {"source": "FromClaim", "opaque": opaque[1]},
        {"source": "FromClaim", "requests": ["r1"], "opaque": opaque[2]},
    ]


@pytest.mark.parametrize(
    ("slices", "asked", "message"),
    [
        pytest.param(TWO, wanted(of="x"), "request r0: device class x does not exist", id="unknown-class"),
        pytest.param(
            TWO, wanted(33), "claim d/c1: number of requested devices 33 exceeds the claim limit of 32", id="too-many"
        ),
        pytest.param(
            TWO,
            wanted(1, f'device.attributes["{DRIVER}"].x'),
            "claim d/c1: selector #0: CEL runtime error: no such key: x",
            id="invalid-CEL-one-device",
        ),
        pytest.param(
            [offer(device("a"), count=2)],
            wanted(0),
            f"claim d/c1, request r0: asks for all devices, but resource pool {DRIVER}/n1 is currently being updated",
            id="all-devices-of-the-incomplete-pool",
        ),
    ],
)
def test_invalid_resource_claim_raises_an_allocation_error(slices, asked, message):
    with pytest.raises(AllocationError) as caught:
        devices_of(slices, [claim(asked)])
    assert str(caught.value) == message


def test_invalid_pool_is_an_error_only_if_no_valid_pool_satisfies_the_claim():
    twice = offer(device("a"), device("a"))
    other = offer(device("b"), pool="z", name="s2")
    assert devices_of([twice, other], [claim(wanted())]) == ["b"]
    with pytest.raises(InvalidPools):
        devices_of([twice], [claim(wanted())])


def test_device_search_times_out_at_the_step_limit(monkeypatch):
    monkeypatch.setattr(allocator, "STEPS_MAX", 1000)
    slices = [offer(*(device(f"d{number}", attributes={"x": {"int": number // 9}}) for number in range(30)))]
    with pytest.raises(AllocationError, match="timed out trying to allocate devices"):
        devices_of(slices, [claim(wanted(10), constraints=[{"matchAttribute": f"{DRIVER}/x"}])])


def test_a_pod_can_have_hundreds_of_claims():
    slices = [
        offer(*(device(f"d{number}") for number in range(100)), name=f"s{pool}", pool=f"p{pool}") for pool in range(5)
    ]
    assert len(devices_of(slices, [claim(wanted(), name=f"c{number}") for number in range(400)])) == 400


@pytest.mark.parametrize("in_use", [1, 2])
@pytest.mark.parametrize(
    "claims",
    [
        pytest.param([claim(wanted(16))], id="one-request"),
        pytest.param([claim(*[wanted()] * 16)], id="many-requests"),
        pytest.param([claim(wanted(), name=f"c{number}") for number in range(16)], id="many-claims"),
        pytest.param([claim([wanted(20), wanted(16)])], id="alternatives"),
    ],
)
def test_the_search_ends_early_on_a_node_with_too_few_devices(monkeypatch, claims, in_use):
    monkeypatch.setattr(allocator, "STEPS_MAX", 1000)
    devices = [device(f"d{number}") for number in range(16)]
    assert devices_of([offer(*devices)], claims, allocated=used(*(f"d{number}" for number in range(in_use)))) is None
    assert devices_of([offer(*devices)], claims) is not None


def test_expensive_cel_selectors_count_toward_the_step_limit_of_the_search(monkeypatch):
    monkeypatch.setattr(allocator, "STEPS_MAX", 1000)
    expensive = f"{[*range(100)]}.exists(a, {[*range(100)]}.exists(b, a + b < 0))"
    slices = [offer(*(device(f"d{number}") for number in range(30)))]
    with pytest.raises(AllocationError, match="timed out trying to allocate devices"):
        devices_of(slices, [claim(wanted(1, expensive))])


def test_failed_cel_selector_is_not_evaluated_again_for_the_same_device():
    evaluated = []

    def compile_selector(expression):
        def select(device):
            evaluated.append(device.id.device)
            raise ValueError("too expensive")

        return select

    inventory = DeviceInventory(TWO)
    for _ in range(2):
        with pytest.raises(AllocationError, match="CEL runtime error: too expensive"):
            Allocator(
                [claim(wanted(1, "true"))],
                inventory=inventory,
                allocated=used(),
                classes={"gpu": device_class()},
                compile_selector=compile_selector,
            ).allocate(HERE)
    assert evaluated == ["a"]


@pytest.mark.parametrize(
    ("capacity", "asked", "expected"),
    [
        pytest.param({}, None, "0", id="no-value"),
        pytest.param({"value": "9", "requestPolicy": {"validRange": {"min": "1", "step": "0"}}}, "3", "3", id="step-0"),
        pytest.param({"value": "9", "requestPolicy": {"validRange": {"step": "0"}}}, "3", "3", id="only-step-0"),
        pytest.param({"value": "9"}, "-3", None, id="negative-request"),
    ],
)
def test_edge_case_device_capacities_do_not_crash_the_allocator(capacity, asked, expected):
    slices = [offer(device("a", **SHARED, capacity={"memory": capacity}))]
    selector = f'device.capacity["{DRIVER}"].memory.isGreaterThan(quantity("-1"))'
    made = allocations(slices, [claim(wanted(1, selector, capacity={"requests": {"memory": asked} if asked else {}}))])
    assert (made and made[0]["devices"]["results"][0]["consumedCapacity"]) == (expected and {"memory": expected})


def test_shared_counter_without_a_value_counts_as_zero():
    counters = [{"name": "gpu-0", "counters": {"memory": {}}}]
    parts = [offer(name="s0", count=2, devices=None, sharedCounters=counters), PARTS[1]]
    assert devices_of(parts, [claim(wanted())]) is None
