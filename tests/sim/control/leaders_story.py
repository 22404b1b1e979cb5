"""A story of leaders that freeze beside their standbys, and of nodes that are cut off while their containers run on.

The writes of a frozen leader arrive when it thaws, long after another one has taken over. They must do no harm to a
StatefulSet, to objects with owners, or to a quota.
"""

import asyncio
import json
from collections import Counter
from collections.abc import Awaitable
from functools import partial
from typing import Any

from minik8s.api.apps_v1 import STATEFULSETS
from minik8s.api.conditions import is_ready
from minik8s.api.coordination_v1 import LEASES
from minik8s.api.core_v1 import CONFIGMAPS, NODES, RESOURCEQUOTAS, SECRETS
from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.client.informer import Informer
from tests.control.apiserver.harness import running
from tests.sim.control.faulty import CALM, Faults
from tests.sim.control.world import World, deployment, world
from tests.waiting import until

_CHAPTER_S = 20
_FATES = ("stays", "Background", "Foreground", "Orphan", "replaced", "shared", "released")
_QUOTA = 3


async def tell(seed: int, chapters: int) -> Counter[str]:
    """Returns how often each situation was reached."""
    reached: Counter[str] = Counter()
    async with world(seed, nodes=3) as made:
        leases = Informer(made.client, LEASES, clock=made.clock, rng=made.rng)
        made.start("scheduler2")
        made.start("controllers2")
        for name, transport in made.transports.items():
            transport.on_write = partial(_check_write, made, leases, name)
        async with running(leases.run()):
            await made.client.create(STATEFULSETS, _database("v0", made.rng.choice(("OrderedReady", "Parallel"))))
            quota = {"metadata": {"name": "q"}, "spec": {"hard": {"secrets": str(_QUOTA)}}}
            await made.client.create(RESOURCEQUOTAS, quota, namespace="kube-public")
            await made.until(partial(_runs_image, made, "v0"))
            made.set_faults(Faults(lag_s=made.rng.choice((0.2, 0.5))))
            survivors: set[str] = set()
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(_lose_node(made))
                for chapter in range(1, chapters + 1):
                    tasks.create_task(_freeze_a_leader(made, leases, reached))
                    for fate in _FATES:
                        tasks.create_task(_end_an_owner(made, f"{fate.lower()}-{chapter}", fate, survivors))
                    template = _database(f"v{chapter}")["spec"]["template"]
                    await made.client.patch(STATEFULSETS, "db", {"spec": {"template": template}}, namespace="default")
                    await _fill_quota(made, reached)
            made.set_faults(CALM)
            await made.until(partial(_runs_image, made, f"v{chapters}"), within_s=300)
            await _check_end(made, survivors)
    return reached


def _leaders(leases: Informer[Any]) -> list[str]:
    return [name for lease in leases.items.values() if (name := (lease.spec.holderIdentity or "").partition("-")[0])]


def _check_write(made: World, leases: Informer[Any], name: str, request: Request) -> None:
    if request.resource not in ("leases", "events") and name not in _leaders(leases):
        made.violations.append(f"{name} sends a {request.verb} of {request.resource} without its Lease")
    if request.verb == "delete" or request.subresource == "binding":
        body = json.loads(request.body)
        if not (body.get("preconditions") or body.get("metadata", {})).get("uid"):
            made.violations.append(f"a late {request.verb} of {request.name} would hit a new object of that name")


async def _freeze_a_leader(made: World, leases: Informer[Any], reached: Counter[str]) -> None:
    await asyncio.sleep(made.rng.uniform(0, 6))
    if leaders := _leaders(leases):
        name = made.rng.choice(leaders)
        reached["late writes"] += await made.transports[name].freeze(made.rng.choice((2, 8, 12)))
        reached["takeovers"] += name not in _leaders(leases)


async def _lose_node(made: World) -> None:
    """Cuts off a node until its pods are evicted. Then its Node is deleted, and its kubelet registers it again."""
    node = made.active("db")[0].spec.nodeName
    made.kubelets_alive[node] = False
    await asyncio.sleep(75)
    await made.client.delete(NODES, node)
    await asyncio.sleep(15)
    await made.register(node)
    made.kubelets_alive[node] = True


async def _end_an_owner(made: World, name: str, fate: str, survivors: set[str]) -> None:
    """Creates an owner and its dependent, and ends the owner. Notes the dependent if it has to stay."""
    client, place = made.client, {"namespace": "default"}

    async def create_owner(name: str) -> dict[str, Any]:
        uid = (await client.create(CONFIGMAPS, {"metadata": {"name": name}}, **place)).metadata.uid
        return {"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": uid, "blockOwnerDeletion": True}

    await asyncio.sleep(made.rng.uniform(0, 6))
    owners = [await create_owner(each) for each in ([name, f"{name}-too"] if fate == "shared" else [name])]
    finalizers = ["example.com/slow"] if fate == "Foreground" else []
    await client.create(
        SECRETS, {"metadata": {"name": name, "ownerReferences": owners, "finalizers": finalizers}}, **place
    )
    await asyncio.sleep(made.rng.choice((0, 0, 2)))
    if fate != "stays":
        await client.delete(CONFIGMAPS, name, propagation=fate if fate.istitle() else "Background", **place)
    match fate:
        case "stays" | "Orphan" | "shared":
            survivors.add(name)
        case "replaced":
            await create_owner(name)
        case "released":
            await asyncio.sleep(made.rng.uniform(0, 0.1))
            if await _succeeds(client.patch(SECRETS, name, {"metadata": {"ownerReferences": None}}, **place)):
                survivors.add(name)
        case "Foreground":
            await asyncio.sleep(10)
            assert await _succeeds(client.get(CONFIGMAPS, name, **place)), "an owner went before its blocking dependent"
            await client.patch(SECRETS, name, {"metadata": {"finalizers": None}}, **place)


async def _fill_quota(made: World, reached: Counter[str]) -> None:
    for _ in range(2 * _CHAPTER_S):
        await asyncio.sleep(0.5)
        creation = made.client.create(SECRETS, {"metadata": {"generateName": "s"}}, namespace="kube-public")
        reached["full quotas"] += not await _succeeds(creation)
        names = await _secrets(made, "kube-public")
        assert len(names) <= _QUOTA, f"{len(names)} Secrets under a quota of {_QUOTA}"
        if len(names) == _QUOTA and made.rng.random() < 0.3:
            for name in sorted(names)[:2]:
                await made.client.delete(SECRETS, name, namespace="kube-public")


async def _check_end(made: World, survivors: set[str]) -> None:
    async def is_collected() -> bool:
        names, owners = await _secrets(made, "default"), (await made.client.list(CONFIGMAPS)).items
        assert survivors <= names, f"the garbage collector has deleted {sorted(survivors - names)}"
        return names == survivors and not any(owner.metadata.deletionTimestamp for owner in owners)

    async def is_recounted() -> bool:
        quota = await made.client.get(RESOURCEQUOTAS, "q", namespace="kube-public")
        return int(quota.status.used["secrets"]) == len(await _secrets(made, "kube-public"))

    await until(is_collected, "the garbage collector")
    await until(is_recounted, "the usage of the quota")
    assert made.violations == [], made.violations[:3]
    assert [loop.faults for manager in made.managers for loop in manager.loops if loop.faults] == []


def _database(image: str, policy: str = "") -> dict[str, Any]:
    document = deployment("db", 3, image, serviceName="db", podManagementPolicy=policy)
    toleration = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 5}
    document["spec"]["template"]["spec"]["tolerations"] = [toleration]
    return document


def _runs_image(made: World, image: str) -> bool:
    return [pod.spec.containers[0].image for pod in made.active("db") if is_ready(pod)] == [image] * 3


async def _secrets(made: World, namespace: str) -> set[str]:
    return {secret.metadata.name for secret in (await made.client.list(SECRETS, namespace=namespace)).items}


async def _succeeds(call: Awaitable[Any]) -> bool:
    try:
        await call
    except StatusError as error:
        assert error.code in (403, 404), error
        return False
    return True
