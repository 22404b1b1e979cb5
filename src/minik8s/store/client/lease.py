"""A lease that is renewed in the background, and knows until when it certainly exists.

The store counts the TTL from a renewal's arrival, and the client from its departure. So the client gives a lease up
before the store can end it, also if it reaches no member.
"""

import math
from collections.abc import Callable
from contextlib import suppress
from typing import Self

from minik8s.store.client.connection import Attempts, FailoverConnection
from minik8s.store.client.errors import StoreError
from minik8s.wire.etcd import rpc_pb2

_RENEWALS_PER_TTL = 3
_ATTEMPTS_PER_TTL = 6  # A frozen member and an election must both fit between a renewal's start and the end of the TTL.


class AsyncLease:
    """A lease that is kept alive until it is revoked or lost. Its keys are deleted when it ends."""

    id: int
    ttl_s: int

    def __init__(
        self,
        connection: FailoverConnection,
        granted: rpc_pb2.LeaseGrantResponse,
        sent_s: float,
        on_end: Callable[["AsyncLease"], None],
    ) -> None:
        self.id, self.ttl_s = granted.ID, granted.TTL
        self._connection, self._on_end = connection, on_end
        self._expires_s = sent_s + self.ttl_s
        self._ended = connection.transport.new_signal()
        self._is_revoked = False
        connection.transport.start(self._keep_alive())

    @property
    def is_alive(self) -> bool:
        """Whether the lease was renewed within its TTL, and is not known to be revoked. Once false, it stays so."""
        if self._connection.now_s() >= self._expires_s:
            self._ended.set()
        return not self._ended.is_set()

    async def wait_until_lost(self, timeout_s: float | None = None) -> bool:
        """Wait until `is_alive` is false, or the time has passed. Returns whether the lease is lost."""
        deadline_s = self._connection.now_s() + (math.inf if timeout_s is None else timeout_s)
        while self.is_alive and (now_s := self._connection.now_s()) < deadline_s:
            await self._ended.wait(min(deadline_s, self._expires_s) - now_s)
        return not self.is_alive

    async def revoke(self) -> None:
        """End the lease, and delete its keys. If the store cannot be reached, the lease expires by itself."""
        await self._revoke_before(self._connection.now_s() + self._connection.timeout_s)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.revoke()

    def _give_up(self) -> None:
        self._ended.set()

    async def _revoke_before(self, deadline_s: float) -> None:
        self._give_up()
        if self._is_revoked:
            return
        self._is_revoked = True
        self._on_end(self)
        attempts = self._new_attempts(min(deadline_s, self._connection.now_s() + self.ttl_s))
        with suppress(StoreError):
            request = rpc_pb2.LeaseRevokeRequest(ID=self.id)
            await self._connection.call("Lease/LeaseRevoke", request, rpc_pb2.LeaseRevokeResponse, attempts)

    async def _keep_alive(self) -> None:
        try:
            with suppress(StoreError):
                while not await self.wait_until_lost(self._time_until_renewal_s()) and await self._renew():
                    pass
        finally:
            self._ended.set()
            self._on_end(self)

    def _time_until_renewal_s(self) -> float:
        renewed_s = self._expires_s - self.ttl_s
        return renewed_s + self.ttl_s / _RENEWALS_PER_TTL - self._connection.now_s()

    async def _renew(self) -> bool:
        """Returns whether the lease still exists. A stream with one message each way is the same as a plain call."""
        attempts, request = self._new_attempts(self._expires_s), rpc_pb2.LeaseKeepAliveRequest(ID=self.id)
        response = await self._connection.call(
            "Lease/LeaseKeepAlive", request, rpc_pb2.LeaseKeepAliveResponse, attempts
        )
        if response.TTL > 0:
            self._expires_s = attempts.sent_s + response.TTL
        return response.TTL > 0

    def _new_attempts(self, deadline_s: float) -> Attempts:
        return Attempts(deadline_s, min(self._connection.attempt_timeout_s, self.ttl_s / _ATTEMPTS_PER_TTL))
