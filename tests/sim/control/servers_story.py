"""A story of two API servers in trouble, and of clients whose permissions and tokens change meanwhile."""

import asyncio
from collections import Counter

from minik8s.api.documents import Document
from minik8s.control.apiserver.request.users import User
from tests.sim.control.servers import UNAVAILABLE, ServerPair, named, server_pair

BOB = User("bob", ("system:authenticated",))
_BINDINGS = "clusterrolebindings.rbac.authorization.k8s.io"


async def tell(seed: int, chapters: int) -> Counter[str]:
    """Returns how often each situation was reached. Each chapter has two faults."""
    async with server_pair(seed) as pair:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(grant_and_revoke(pair))
            tasks.create_task(use_tokens(pair))
            await pair.make_trouble(2 * chapters)
        await pair.catch_up()
        return pair.reached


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


def _binding(user: User) -> Document:
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"}
    return named(user.name, roleRef=role, subjects=[{"kind": "User", "name": user.name}])
