"""Clients that compete at two API servers for what only some can get: addresses, quota, a binding, an eviction."""

import asyncio

from tests.sim.control.servers import UNAVAILABLE, UNKNOWN, ServerPair, named

CONTAINERS = {"containers": [{"name": "c", "image": "i"}]}


async def take_addresses(pair: ServerPair) -> None:
    """No two Services share an address or a node port, and each is free as soon as no Service has it."""
    rng, record, folder = pair.rng, pair.record, "services/specs/default"

    async def change() -> None:
        name, verb = rng.choice("abcde"), rng.choice(("create", "create", "patch", "delete"))
        spec = {"type": "NodePort", "ports": [{"port": 80, "nodePort": rng.choice((0, 30001, 30002))}]}
        if verb == "create":
            spec["clusterIP"] = rng.choice(("", "", "10.96.0.5"))
            reply = await pair.call(verb, "services/default", named(name, spec=spec))
            assert reply.code != 422 or spec["clusterIP"] or spec["ports"][0]["nodePort"], reply
        else:
            await pair.call(verb, f"services/default/{name}", {"spec": spec} if verb == "patch" else None)

    while await pair.goes_on(1):
        await asyncio.gather(change(), change(), change())
    await record.newest()
    for revision, *_ in record.changes[folder]:
        specs = [service["spec"] for service in record.objects_at(folder, revision).values()]
        addresses = sorted(spec["clusterIP"] for spec in specs)
        ports = sorted(str(port["nodePort"]) for spec in specs for port in spec["ports"] if "nodePort" in port)
        for place, used in (
            ("ranges/serviceips", addresses),
            ("ipaddresses", addresses),
            ("ranges/servicenodeports", ports),
        ):
            reserved = list(record.objects_at(place, revision))
            assert used == reserved, f"Services have {used}, but {place} has {reserved}"
        pair.reached["changes of Services"] += 1


async def use_quota(pair: ServerPair) -> None:
    """A quota is charged for exactly the objects that are created, and refuses only when it is used up."""
    quotas, secrets, limit = "resourcequotas/kube-public", "secrets/kube-public", 0
    await pair.insist("create", quotas, named("q", spec={"hard": {"secrets": "0"}}))
    await pair.insist("patch", f"{quotas}/q/status", {"status": {"used": {"secrets": "0"}}})
    await pair.catch_up()
    while await pair.goes_on(2):
        limit += pair.rng.randrange(3)
        await pair.insist("patch", f"{quotas}/q/status", {"status": {"hard": {"secrets": str(limit)}}})
        secret = {"metadata": {"generateName": "s"}}
        replies = await asyncio.gather(*(pair.call("create", secrets, secret) for _ in range(3)))
        revision = await pair.record.newest()
        count = len(pair.record.objects_at(secrets, revision))
        used = int(pair.record.objects_at(quotas, revision)["q"]["status"]["used"]["secrets"])
        assert count == used <= limit, f"{count} Secrets are charged as {used} of {limit}"
        if any(reply.code == 403 for reply in replies):
            assert count == limit, f"a quota of {limit} refuses at {count}"
            pair.reached["full quotas"] += 1


async def bind(pair: ServerPair) -> None:
    """Of several bindings of a pod, one succeeds. None succeeds that was meant for an earlier pod of that name."""
    pods, earlier = "pods/default", {"uid": "none", "resourceVersion": "1"}

    async def bind_to(node: str, **preconditions: str) -> int:
        binding = {"metadata": {"name": "p", **preconditions}, "target": {"name": node}}
        return (await pair.call("create", f"{pods}/p/binding", binding)).code

    while await pair.goes_on(2):
        await pair.insist("create", pods, named("p", spec=CONTAINERS))
        for field in ("uid", "resourceVersion"):
            code = await bind_to("n0", **{field: earlier[field]})
            # If one with an unknown outcome has succeeded, both of the following ones fail.
            assert code in (409, UNAVAILABLE, UNKNOWN), f"a binding with an outdated {field} has the status {code}"
        earlier = (await pair.insist("get", f"{pods}/p")).document["metadata"]
        codes = await asyncio.gather(bind_to("n0"), bind_to("n1", uid=earlier["uid"]))
        if not {UNAVAILABLE, UNKNOWN} & set(codes):
            node = (await pair.insist("get", f"{pods}/p")).document["spec"].get("nodeName")
            assert sorted(codes) == [201, 409] and node == f"n{codes.index(201)}", f"bindings: {codes}, node: {node}"
            pair.reached["bindings"] += 1
        await pair.insist("delete", f"{pods}/p", {"gracePeriodSeconds": 0})


async def evict(pair: ServerPair) -> None:
    """A PodDisruptionBudget holds from the moment of its creation, and each disruption is allowed only once."""
    pods, budgets = "pods/kube-system", "poddisruptionbudgets.policy/kube-system"
    ready = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}
    while await pair.goes_on(2):
        for name in sorted({"a", "b"} - set(pair.record.objects_at(pods, await pair.record.newest()))):
            await pair.insist("create", pods, named(name, spec=CONTAINERS))
            await pair.insist("patch", f"{pods}/{name}/status", ready)
        await pair.insist("create", budgets, named("b", spec={"selector": {}, "minAvailable": 1}))
        await pair.insist(
            "patch", f"{budgets}/b/status", {"status": {"observedGeneration": 1, "disruptionsAllowed": 1}}
        )
        await asyncio.gather(*(pair.call("create", f"{pods}/{name}/eviction", named(name)) for name in "ab"))
        left = pair.record.objects_at(pods, await pair.record.newest())
        assert left, "two pods were evicted, but their budget allows one"
        pair.reached["evictions"] += len(left) == 1
        await pair.insist("delete", f"{budgets}/b")
