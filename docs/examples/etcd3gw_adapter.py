"""Gives a client of etcd3gw the methods and the results that the recorder knows. Let your program call them:

store = recorder.wrap(Etcd3gwAdapter(etcd3gw.client(host, port)))
store.put("orders/1", "ship parcel 1")
"""

from minik8s.wire.etcd import kv_pb2


class Etcd3gwAdapter:
    def __init__(self, client):
        self._client = client

    def put(self, key, value, lease=None):
        return self._client.put(key, value, lease)

    def get(self, key):
        values = self._client.get(key)
        return values[0] if values else None

    def range(self, prefix):
        return {metadata["key"]: value for value, metadata in self._client.get_prefix(prefix)}

    def delete(self, key=None, *, prefix=None):
        return self._client.delete(key) if prefix is None else self._client.delete_prefix(prefix)

    def update(self, key, decide):
        """Write the value that `decide` makes of the key's present one, and try again after a lost race."""
        while True:
            old = self.get(key)
            new = decide(old)
            if self._client.create(key, new) if old is None else self._client.replace(key, old, new):
                return

    def watch(self, prefix, start_revision=None):
        events, cancel = self._client.watch_prefix(prefix, start_revision=start_revision)
        try:
            for event in events:
                kv = event["kv"]
                fields = {"key": kv["key"], "value": kv.get("value"), "mod_revision": int(kv["mod_revision"])}
                yield kv_pb2.Event(type=event.get("type", "PUT"), kv=fields)
        finally:
            cancel()
