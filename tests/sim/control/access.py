"""Clients that rely on authentication, authorization and admission while an API server starts or lags."""

import asyncio

from minik8s.control.apiserver.request.users import ADMIN, User
from tests.control.apiserver.extensions.samples import definition
from tests.sim.control.contention import CONTAINERS
from tests.sim.control.servers import UNAVAILABLE, UNKNOWN, ServerPair, named
from tests.sim.control.store_record import Document
from tests.waiting import until

ANN, BOB, EVE = (User(name, ("system:authenticated",)) for name in ("ann", "bob", "eve"))
_BINDINGS = "clusterrolebindings.rbac.authorization.k8s.io"
_ADMISSION = "admissionregistration.k8s.io"


async def set_rules(pair: ServerPair) -> None:
    """Creates the rules that `rely_on_rules` expects."""
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["*"], "resources": ["endpoints"]}
    policy = {
        "matchConstraints": {"resourceRules": [rule | {"resourceNames": ["kept"]}]},
        "validations": [{"expression": "false", "reason": "Forbidden"}],
    }
    for path, document in (
        ("namespaces", named("limited")),
        ("endpoints/limited", named("kept")),
        ("limitranges/limited", named("l", spec={"limits": [{"type": "Pod", "max": {"cpu": "1"}}]})),
        (f"validatingadmissionpolicies.{_ADMISSION}", named("p", spec=policy)),
        (
            f"validatingadmissionpolicybindings.{_ADMISSION}",
            named("p", spec={"policyName": "p", "validationActions": ["Deny"]}),
        ),
        (_BINDINGS, _binding(ANN)),
        ("customresourcedefinitions.apiextensions.k8s.io", definition()),
    ):
        await pair.insist("create", path, document)

    async def is_established() -> bool:
        return (await pair.call("list", "gadgets.example.com")).code == 200

    await until(is_established)
    await pair.catch_up()


async def rely_on_rules(pair: ServerPair) -> None:
    """A server may be unavailable, but never answers as if a long-standing rule did not exist."""
    requests = (
        (403, ADMIN, "create", "pods/limited", named("p", spec=CONTAINERS)),
        (403, ADMIN, "delete", "endpoints/limited/kept", None),
        (403, EVE, "get", "endpoints/limited/kept", None),
        (200, ANN, "get", "endpoints/limited/kept", None),
        (200, ADMIN, "list", "gadgets.example.com", None),
    )

    async def expect(code: int, user: User, verb: str, path: str, body: Document | None, server: int | None) -> None:
        reply = await pair.call(verb, path, body, user=user, server=server)
        assert reply.code in (code, UNAVAILABLE), f"{user.name} gets {reply.code} for {verb} {path}"

    def ask_starting_server(number: int) -> None:
        """A start is short, so few other requests meet it."""
        for request in requests:
            tasks.create_task(expect(*request, number))

    async with asyncio.TaskGroup() as tasks:
        pair.start_observers.append(ask_starting_server)
        while await pair.goes_on(0.2):
            tasks.create_task(expect(*pair.rng.choice(requests), None))


async def grant_and_revoke(pair: ServerPair) -> None:
    """A server that has caught up knows of every change of permissions, even if it has missed its event."""
    while await pair.goes_on(1):
        for verb, path, body, code in (
            ("create", _BINDINGS, _binding(BOB), 200),
            ("delete", f"{_BINDINGS}//bob", None, 403),
        ):
            await pair.insist(verb, path, body)
            await pair.catch_up()
            for server in pair.cores:
                reply = await pair.call("get", "namespaces//default", user=BOB, server=server)
                assert reply.code in (code, UNAVAILABLE), f"after the {verb} of a binding, its user gets {reply.code}"
            pair.reached["changes of permissions"] += 1


async def use_tokens(pair: ServerPair) -> None:
    """A new token is valid at once. That of a replaced ServiceAccount is invalid at a server that has caught up."""
    accounts, earlier = "serviceaccounts/default", ""

    async def is_valid(token: str) -> bool:
        reply = await pair.insist("create", "tokenreviews.authentication.k8s.io", {"spec": {"token": token}})
        return bool(reply.document["status"].get("authenticated"))

    while pair.is_troubled:
        await pair.insist("create", accounts, named("robot"))
        token = (await pair.insist("create", f"{accounts}/robot/token", {"spec": {}})).document["status"]["token"]
        assert await is_valid(token), "a new token is refused"
        await pair.catch_up()
        assert not (earlier and await is_valid(earlier)), "the token of a deleted ServiceAccount is accepted"
        await pair.goes_on(2)
        await pair.insist("delete", f"{accounts}/robot")
        earlier = token
        pair.reached["tokens"] += 1


async def use_new_namespaces(pair: ServerPair) -> None:
    """A new namespace can be used at once, with its level of Pod Security. A deleted one takes no new objects."""
    while await pair.goes_on(2):
        name, labels = f"n{pair.rng.getrandbits(40)}", {"pod-security.kubernetes.io/enforce": "restricted"}
        await pair.insist("create", "namespaces", {"metadata": {"name": name, "labels": labels}})
        reply = await pair.call("create", f"pods/{name}", named("p", spec=CONTAINERS))
        assert reply.code in (403, UNAVAILABLE), f"a pod that violates Pod Security gets {reply.code}"
        await pair.insist("create", f"secrets/{name}", named("early"))
        await pair.goes_on(2)
        await pair.insist("delete", f"namespaces//{name}")
        reply = await pair.call("create", f"secrets/{name}", named("late"))
        assert reply.code in (403, UNAVAILABLE, UNKNOWN), f"an object in a deleted namespace gets {reply.code}"
        pair.reached["namespaces"] += 1


def _binding(user: User) -> Document:
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"}
    return named(user.name, roleRef=role, subjects=[{"kind": "User", "name": user.name}])
