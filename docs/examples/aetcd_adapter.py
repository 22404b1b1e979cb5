"""Gives a client of aetcd the methods that the recorder knows. Let your program call them:

store = recorder.wrap(AetcdAdapter(aetcd.Client(host, port)))
await store.put(b"orders/1", b"ship parcel 1")
"""


class AetcdAdapter:
    def __init__(self, client):
        self._client = client

    async def put(self, key, value, lease=None):
        return await self._client.put(key, value, lease)

    async def get(self, key):
        return await self._client.get(key)

    async def range(self, prefix):
        return await self._client.get_prefix(prefix)

    async def delete(self, key=None, *, prefix=None):
        return await (self._client.delete(key) if prefix is None else self._client.delete_prefix(prefix))

    async def update(self, key, decide):
        """Write the value that `decide` makes of the key's present version, and try again after a lost race."""
        operations = self._client.transactions
        while True:
            old = await self._client.get(key)
            is_unchanged = operations.mod(key) == (old.mod_revision if old else 0)
            succeeded, _ = await self._client.transaction([is_unchanged], [operations.put(key, decide(old))], [])
            if succeeded:
                return

    async def watch(self, prefix, start_revision=None):
        return await self._client.watch_prefix(prefix, start_revision=start_revision)
