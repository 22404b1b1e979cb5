"""A watcher is checked again until its member is known to have all changes from before it."""

import asyncio

import pytest

from minik8s.store.errors import EtcdError
from minik8s.store.services.callers import ANONYMOUS
from minik8s.store.services.watch_permissions import WatchPermissions
from minik8s.store.state import commands
from tests.factories import scenario
from tests.store.leases import World
from tests.store.users import add_users
from tests.waiting import until


@scenario
async def test_read_does_not_confirm_a_watcher_that_was_created_after_it_began():
    service, reads = World().service, []
    await add_users(service)

    async def read_index() -> None:
        reads.append(asyncio.Event())
        await reads[-1].wait()

    service.consensus.read_index = read_index
    permissions = WatchPermissions(service, ANONYMOUS)
    confirming = asyncio.create_task(permissions.confirm_watchers())
    await permissions.check_new_watcher(b"first", b"")
    await until(lambda: reads)
    await permissions.check_new_watcher(b"second", b"")
    reads[0].set()
    await asyncio.sleep(0)
    service.machine.apply(commands.auth_command("AuthEnable", b""))
    with pytest.raises(EtcdError, match="permissions for a watch have changed"):
        await permissions.check_unconfirmed()
    confirming.cancel()
