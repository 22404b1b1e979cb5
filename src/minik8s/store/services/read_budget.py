"""Limits how many keys the long reads of a member refer to together, from their start until they are sent."""

import weakref
from asyncio import sleep

from minik8s.kit.data.pieced_bytes import PiecedBytes
from minik8s.kit.time.clock import Clock
from minik8s.store.errors import TOO_MANY_REQUESTS, EtcdError
from minik8s.store.state.response_body import Body

FREE_KEYS = 100
"""A read of up to so many keys is not counted."""
_BYTES_PER_KEY = 32  # about the memory that a read needs for each key
_WAIT_S = 5.0
_POLL_S = 0.05


class ReadBudget:
    """Counts the keys of the reads in progress. A read that is alone is always admitted."""

    def __init__(self, keys_max: int, clock: Clock) -> None:
        self._keys_max = keys_max
        self._clock = clock
        self._key_count = 0

    async def take(self, key_count: int) -> None:
        """Wait for room, which the caller must `give_back`. Raises EtcdError if none becomes free soon."""
        deadline_s = self._clock.monotonic_s() + _WAIT_S
        while not self._has_room(key_count):
            if self._clock.monotonic_s() >= deadline_s:
                raise EtcdError(TOO_MANY_REQUESTS)
            await sleep(_POLL_S)
        self._key_count += key_count

    def give_back(self, key_count: int) -> None:
        self._key_count -= key_count

    def admit_copy(self, response: bytes) -> Body:
        """Count a response that is a copy of stored data, until it is freed. Raises EtcdError if there is no room."""
        key_count = len(response) // _BYTES_PER_KEY
        if key_count <= FREE_KEYS:
            return response
        if not self._has_room(key_count):
            raise EtcdError(TOO_MANY_REQUESTS)
        counted = PiecedBytes([response], len(response))
        self._count_until_freed(counted, key_count)
        return counted

    def count_until_freed(self, response: Body) -> None:
        """Count a response, which stays in memory until its client has read it."""
        if isinstance(response, PiecedBytes):
            self._count_until_freed(response, len(response.pieces))

    def _count_until_freed(self, response: PiecedBytes, key_count: int) -> None:
        self._key_count += key_count
        weakref.finalize(response, self.give_back, key_count)

    def _has_room(self, key_count: int) -> bool:
        return not self._key_count or self._key_count + key_count <= self._keys_max
