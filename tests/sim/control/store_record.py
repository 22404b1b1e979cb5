"""Every change in the store, read without an API server. The responses of API servers are judged by it."""

import json
from collections import defaultdict
from typing import Any, NamedTuple

from minik8s.control.apiserver.storage.store import Store
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.waiting import until

Document = dict[str, Any]


class RecordedChange(NamedTuple):
    """One write of one object. None stands for an object that does not exist."""

    revision: int
    name: str
    before: Document | None
    after: Document | None


class StoreRecord:
    """The changes of all objects, by the folder of their keys, such as `pods/default`."""

    def __init__(self, store: Store) -> None:
        self.changes: dict[str, list[RecordedChange]] = defaultdict(list)
        self._store = store
        self._revision = 1

    async def run(self) -> None:
        current: dict[bytes, Document | None] = {}
        async for response in self._store.watch(rpc.WatchCreateRequest(key=b"\0", range_end=b"\0", start_revision=1)):
            for event in response.events:
                kv, document = event.kv, None
                if event.type == event.PUT:
                    document = json.loads(kv.value) if kv.value.startswith(b"{") else {"metadata": {}}
                    document["metadata"]["resourceVersion"] = str(kv.mod_revision)
                folder, _, name = kv.key.decode().removeprefix("/registry/").rpartition("/")
                self.changes[folder].append(RecordedChange(kv.mod_revision, name, current.get(kv.key), document))
                current[kv.key], self._revision = document, kv.mod_revision

    async def newest(self) -> int:
        """Returns the store's revision, once it is recorded."""
        revision = (await self._store.range(rpc.RangeRequest(key=b"/"))).header.revision
        await until(lambda: self._revision >= revision)
        return revision

    def objects_at(self, folder: str, revision: int) -> dict[str, Document]:
        """Returns the objects at a revision, sorted by name."""
        objects = {change.name: change.after for change in self.changes[folder] if change.revision <= revision}
        return {name: document for name, document in sorted(objects.items()) if document}

    async def states_since(self, folder: str, name: str, revision: int) -> list[Document | None]:
        """Returns all states that an object has had from a revision until now."""
        await self.newest()
        later = [change.after for change in self.changes[folder] if change.revision > revision and change.name == name]
        return [self.objects_at(folder, revision).get(name), *later]
