"""Secrets of accounts are filled with tokens."""

import base64

from minik8s.api.core_v1 import SECRETS
from minik8s.control.apiserver.authn.credentials import RequestCredentials
from minik8s.control.controllers.access.account_tokens import AccountTokensController
from tests.control.apiserver.authn.tokens import make, remove
from tests.control.controllers.accounts import at_work
from tests.waiting import until

ACCOUNT = "kubernetes.io/service-account.name"


@at_work(AccountTokensController)
async def test_token_secret_gets_a_valid_token_and_is_deleted_with_its_account(world):
    await make(world.core.api, "serviceaccounts", "robot")
    meta = {"name": "s", "annotations": {ACCOUNT: "robot"}}
    await make(world.core.api, "secrets", "s", metadata=meta, type="kubernetes.io/service-account-token")

    async def filled():
        found = await world.found(SECRETS, "s")
        return found if "token" in (found.data or {}) else None

    data = {name: base64.b64decode(value) for name, value in (await until(filled)).data.items()}
    assert (data["namespace"], data["ca.crt"]) == (b"default", b"PEM")
    bearing = RequestCredentials(headers=[("authorization", f"Bearer {data['token'].decode()}")])
    await world.core.cache.wait_for_revision(await world.core.registry.current_revision(), 5)
    assert (await world.core.authenticator.authenticate(bearing)).name == "system:serviceaccount:default:robot"

    await remove(world.core.api, "serviceaccounts", "robot")

    async def is_gone():
        return await world.found(SECRETS, "s") is None

    await until(is_gone)
