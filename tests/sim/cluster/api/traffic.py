"""The part of a plan that concerns the API: requests of generated clients, and faults of the API servers."""

from collections.abc import Iterator, Sequence
from random import Random
from typing import NamedTuple

from tests.sim.cluster.api import samples
from tests.sim.cluster.plan import Plan, Step
from tests.sim.cluster.samples import Sample
from tests.sim.cluster.themes import THEMES

READ, WATCH, WRITE, RACE = "read", "watch", "write", "race"
WRITE_AND_READ = "write and read"
_FAULTS = ("restart server", "restart server", "lag store", "cut store", "compact", "compact", "break store watch")


class Traffic(NamedTuple):
    """What generated clients do in a theme. A sample that is listed twice gets twice as many requests."""

    samples: Sequence[Sample]
    steps_per_s: float = 0.4
    actions: Sequence[str] = (READ, WATCH)
    faults: Sequence[str] = ()
    namespaces: Sequence[str] = ()  # default: that of the theme


_ALL_ACTIONS = (*[WRITE] * 4, WRITE_AND_READ, RACE, RACE, READ, READ, WATCH)
_GUARDS = (samples.VALIDATING_WEBHOOK, samples.MUTATING_WEBHOOK, samples.POLICY, samples.LIMITS, samples.ROLE_BINDING)
TRAFFIC = {
    "requests": Traffic(
        [*[samples.CONFIGMAP] * 6, samples.REPLICASET],
        13,
        (*_ALL_ACTIONS, WRITE_AND_READ, WRITE_AND_READ, WATCH),
        (*_FAULTS, *["lose leader"] * 3, "freeze", "restore", "restore"),
        ("shop", "shop", "shop", "shop-2"),
    ),
    "allocations": Traffic(
        [samples.SERVICE, samples.POD, samples.POD, samples.BUDGET],
        15,
        (*[WRITE] * 6, RACE, RACE, RACE, READ, WATCH),
        _FAULTS,
    ),
    "admission": Traffic(
        [
            *[samples.CONFIGMAP] * 8,
            *_GUARDS,
            *[samples.GUARDED_POD, samples.QUOTA] * 2,
            samples.NAMESPACE,
            samples.ACCOUNT,
        ],
        20,
        (*[WRITE] * 6, RACE, READ),
        (*_FAULTS, "restart server", "compact", "compact", "fail webhooks"),
    ),
    "definitions": Traffic(
        [*[samples.SCALED_WIDGET] * 5, samples.REPLACED_DEFINITION], 8, (*_ALL_ACTIONS, WATCH), _FAULTS
    ),
    "owners": Traffic([samples.CONFIGMAP], 2, (WRITE_AND_READ, WRITE_AND_READ, RACE, READ, WATCH)),
}


def traffic_of(theme: str) -> Traffic:
    """In the other themes, clients only read what users and components write."""
    return TRAFFIC.get(theme) or Traffic(THEMES[theme].samples)


def add_traffic(plan: Plan) -> Plan:
    rng, traffic = Random(f"traffic {plan.seed}"), traffic_of(plan.theme)
    steps = [*plan.steps, *_requests(rng, traffic, plan.duration_s), *_faults(rng, traffic, plan.duration_s)]
    return plan._replace(steps=tuple(sorted(steps, key=lambda step: step.at_s)))


def _requests(rng: Random, traffic: Traffic, duration_s: float) -> Iterator[Step]:
    """Yield the steps of clients. They often stay with one object, and each run prefers some kinds."""
    factors = {sample.kind: rng.choice((0.2, 1, 4)) for sample in traffic.samples} | {traffic.samples[0].kind: 1}
    places, weights = range(len(traffic.samples)), [factors[sample.kind] for sample in traffic.samples]
    at_s, place, choice = 0.2, 0, 0
    while (at_s := at_s + rng.expovariate(traffic.steps_per_s)) < duration_s:
        if rng.random() < 0.6:
            place, choice = rng.choices(places, weights)[0], rng.randrange(12)
        yield Step(rng.choice(traffic.actions), rng.getrandbits(32), at_s, place, choice)


def _faults(rng: Random, traffic: Traffic, duration_s: float) -> Iterator[Step]:
    """Yield short faults. In most runs, the servers are also badly connected all the time."""
    if not traffic.faults:
        return
    if rng.random() < 0.9:
        yield Step("worsen routes", rng.getrandbits(32), rng.uniform(0, 1))
    for _ in range(rng.randint(4, 9)):
        yield Step(rng.choice(traffic.faults), rng.getrandbits(32), rng.uniform(1.5, duration_s - 1), is_brief=True)
