"""Generates legal API requests whose cost is far above their size, for `costly_requests`."""

import gzip
import json
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import cache
from urllib.parse import urlencode

from minik8s.api.request import APPLY_PATCH, JSON, JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH, Request
from minik8s.kit.data.varints import encode_bytes_field

LARGE_COUNT = 12
SMALL_COUNT = 400
_MAPS = ("", "v1", "configmaps")
_PODS = ("", "v1", "pods")
_THINGS = ("example.com", "v1", "things")
_DEFINITIONS = ("apiextensions.k8s.io", "v1", "customresourcedefinitions")
_DRY_RUN = {"dryRun": "All"}
_TABLE = "application/json;as=Table;g=meta.k8s.io;v=v1"
_PROTOBUF = "application/vnd.kubernetes.protobuf"


@dataclass(frozen=True)
class Call:
    """A request, and how it is sent."""

    request: Request
    headers: dict[str, str] = field(default_factory=dict)
    missing_bytes: int = 0  # The client never sends this many of the last bytes.

    def over_http(self) -> bytes:
        request = self.request
        methods = {"create": "POST", "update": "PUT", "patch": "PATCH", "delete": "DELETE"}
        method = methods.get(request.verb.removesuffix("collection"), "GET")
        query = urlencode({**request.query, "watch": request.verb == "watch"}, safe="!,=()")
        headers = {"Host": "test", "Content-Type": request.content_type, "Content-Length": len(request.body)}
        lines = [f"{name}: {value}\r\n" for name, value in (headers | self.headers).items()]
        data = f"{method} {request.path}?{query} HTTP/1.1\r\n{''.join(lines)}\r\n".encode() + request.body
        return data[: len(data) - self.missing_bytes]


def write(verb: str, kind: tuple[str, str, str], name: str, body: object, type_: str = JSON, **query: str) -> Request:
    data = body if isinstance(body, bytes) else json.dumps(body, separators=(",", ":")).encode()
    namespace = "" if kind is _DEFINITIONS else "default"
    return Request(verb, *kind, namespace, name, query=query, body=data, content_type=type_)


def definition(plural: str, spec: dict) -> dict:
    schema = {"type": "object", "properties": {"spec": {"type": "object", "properties": spec}}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}]
    names = {"plural": plural, "kind": plural.removesuffix("s").title()}
    return {
        "metadata": {"name": f"{plural}.example.com"},
        "spec": {"group": "example.com", "scope": "Namespaced", "names": names, "versions": versions},
    }


def initial_objects() -> Iterator[Request]:
    """Yields the requests that create what the calls read."""
    with_default = {"type": "object", "properties": {"text": {"type": "string", "default": "x" * 50_000}}}
    squared = [{"rule": "self.all(a, self.all(b, a + b >= 0))"}]
    matching = [{"rule": "'a'.matches(self)"}]
    spec = {
        "any": {"x-kubernetes-preserve-unknown-fields": True},
        "defaulted": {"type": "array", "items": with_default},
        "numbers": {
            "type": "array",
            "maxItems": 900,
            "items": {"type": "integer"},
            "x-kubernetes-validations": squared,
        },
        "pattern": {"type": "string", "maxLength": 100, "x-kubernetes-validations": matching},
    }
    yield write("create", _DEFINITIONS, "", definition("things", spec))
    yield write("create", ("", "v1", "serviceaccounts"), "", {"metadata": {"name": "default"}})
    for number in range(LARGE_COUNT):
        yield write("create", _MAPS, "", {"metadata": {"name": f"large-{number}"}, "data": {"a": "x" * 1_000_000}})
    for number in range(SMALL_COUNT):
        yield write("create", _MAPS, "", {"metadata": {"name": f"small-{number}", "labels": {"app": "small"}}})
    for number in range(LARGE_COUNT):
        nested = json.loads("[" * 50 + ",".join("0" * 10_000) + "]" * 50)
        value = "x" * 1_000_000 if number % 2 else nested
        yield write("create", _THINGS, "", {"metadata": {"name": f"large-{number}"}, "spec": {"any": value}})


@cache
def _terms(template: str, count: int) -> str:
    return ",".join(template.format(number) for number in range(count))


@cache
def _compressed_zeros() -> bytes:
    return gzip.compress(bytes(10_000_000)) * 100


class CostlyCalls:
    """Each method returns a call of one kind. None of them deletes an initial object."""

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self._choice = rng.choice

    def kinds(self) -> dict[Callable[[], Call], int]:
        """Returns each kind, and by how much its bursts are smaller, because it takes long to send or to serve."""
        return {
            self.get: 1, self.list: 1, self.converted_list: 10, self.watch: 1, self.converted_watch: 1,
            self.selector: 10, self.headers: 2, self.incomplete_body: 2, self.compressed_body: 10, self.change: 10,
            self.delete: 10, self.multiplying_patch: 100, self.aliases: 100, self.defaults: 10, self.rules: 100,
            self.patterns: 10, self.many_values: 100, self.long_values: 2,
        }  # fmt: skip

    def _large(self) -> str:
        return f"large-{self._rng.randrange(LARGE_COUNT)}"

    def _unique(self) -> str:
        return f"u{self._rng.getrandbits(48):x}"

    def get(self) -> Call:
        return Call(Request("get", *self._choice([_MAPS, _THINGS]), "default", self._large()))

    def list(self) -> Call:
        exact = {"resourceVersion": str(SMALL_COUNT), "resourceVersionMatch": "Exact"}
        query = self._choice([{}, {"labelSelector": f"!{self._unique()}"}, {"limit": "500"}, exact])
        encoding = self._choice(["identity"] * 9 + ["gzip"])
        return Call(Request("list", *self._choice([_MAPS, _THINGS]), query=query), {"Accept-Encoding": encoding})

    def converted_list(self) -> Call:
        accept = self._choice([_TABLE, _PROTOBUF, "application/yaml", JSON])
        kind = _MAPS if accept == _PROTOBUF else self._choice([_MAPS, _THINGS])
        return Call(Request("list", *kind, query={"includeObject": "Object", "pretty": "true"}), {"Accept": accept})

    def watch(self) -> Call:
        query = self._choice([{}, {"resourceVersion": "1"}, {"fieldSelector": f"metadata.name={self._large()}"}])
        return Call(Request("watch", *self._choice([_MAPS, _THINGS]), query=query))

    def converted_watch(self) -> Call:
        websocket = {
            "Connection": "Upgrade",
            "Upgrade": "websocket",
            "Sec-WebSocket-Version": "13",
            "Sec-WebSocket-Key": "A" * 22 + "==",
        }
        headers = self._choice([{"Accept": _TABLE}, {"Accept": _PROTOBUF}, websocket])
        return Call(Request("watch", *_MAPS, query={"includeObject": "Object"}), headers)

    def selector(self) -> Call:
        query = self._choice([
            {"labelSelector": _terms("!a{}", 100_000) + ",app=small"},
            {"labelSelector": f"app in (small,{_terms('a{}', 100_000)})"},
            {"fieldSelector": _terms("metadata.name!={}", 40_000) + ",metadata.namespace=other"},
        ])  # fmt: skip
        return Call(Request(self._choice(["list", "watch"]), *_MAPS, query=query))

    def headers(self) -> Call:
        request = Request("get", *_MAPS, "default", "small-0")
        filler = "x" * 1_000_000
        return self._choice([
            Call(request, {"Accept": f"{JSON},a/{self._unique()}{filler}"}),
            Call(request, {f"X-{number}": filler for number in range(4)}, missing_bytes=2),
            Call(request, {"X": filler}, missing_bytes=2),
        ])  # fmt: skip

    def incomplete_body(self) -> Call:
        return Call(write("create", _MAPS, "", b" " * 3_000_000), missing_bytes=1)

    def compressed_body(self) -> Call:
        return Call(write("create", _MAPS, "", _compressed_zeros()), {"Content-Encoding": "gzip"})

    def change(self) -> Call:
        patch = {"metadata": {"labels": {"changed": self._unique()}}}
        return Call(write("patch", self._choice([_MAPS, _THINGS]), self._large(), patch, MERGE_PATCH))

    def delete(self) -> Call:
        verb, name = self._choice([("delete", self._large()), ("deletecollection", "")])
        return Call(write(verb, self._choice([_MAPS, _THINGS]), name, {"dryRun": ["All"]}))

    def multiplying_patch(self) -> Call:
        add = {"op": "add", "path": "/spec/any", "value": [{}]}
        double = {"op": "copy", "from": "/spec/any", "path": "/spec/any/-"}
        operations = [add, *[double] * self._choice([16, 19, 100])]
        return Call(write("patch", _THINGS, self._large(), operations, JSON_PATCH, **_DRY_RUN))

    def aliases(self) -> Call:
        head = "apiVersion: example.com/v1\nkind: Thing\nmetadata: {name: new}\n"
        body = f"{head}spec: {{any: [&a [{_terms('{{}}', 4000)}], {_terms('*a', self._choice([90, 9000]))}]}}"
        return Call(write("patch", _THINGS, "new", body.encode(), APPLY_PATCH, fieldManager="test", **_DRY_RUN))

    def _thing(self, **spec: object) -> Call:
        return Call(write("create", _THINGS, "", {"metadata": {"name": "new"}, "spec": spec}, **_DRY_RUN))

    def defaults(self) -> Call:
        return self._thing(defaulted=[{}] * self._choice([4000, 100_000]))

    def rules(self) -> Call:
        return self._thing(numbers=[1] * 900)

    def patterns(self) -> Call:
        pattern = rf"\pL{{200}}{self._unique()}"
        if self._choice([False, True]):
            return self._thing(pattern=pattern)
        spec = {"text": {"type": "string", "pattern": pattern}}
        return Call(write("create", _DEFINITIONS, "", definition("others", spec), **_DRY_RUN))

    def many_values(self) -> Call:
        count = 900_000
        containers = f'{{"metadata":{{"name":"new"}},"spec":{{"containers":[{_terms("{{}}", count)}]}}}}'.encode()
        labels = f'{{"metadata":{{"labels":{{{_terms(chr(34) + "{}" + chr(34) + ":null", count // 5)}}}}}}}'.encode()
        protobuf_pod = encode_bytes_field(2, encode_bytes_field(2, b"") * count)
        type_meta = encode_bytes_field(1, b"v1") + encode_bytes_field(2, b"Pod")
        envelope = b"k8s\0" + encode_bytes_field(1, type_meta) + encode_bytes_field(2, protobuf_pod)
        return Call(self._choice([
            write("create", _PODS, "", containers, **_DRY_RUN),
            write("create", _PODS, "", containers, "application/yaml", **_DRY_RUN),
            write("update", _PODS, "new", containers, **_DRY_RUN),
            write("create", _PODS, "", envelope, _PROTOBUF, **_DRY_RUN),
            write("patch", _MAPS, "small-0", labels, STRATEGIC_MERGE_PATCH, **_DRY_RUN),
        ]))  # fmt: skip

    def long_values(self) -> Call:
        text = self._unique() + "x" * 2_000_000
        pod = {"metadata": {"name": "new"}, "spec": {"containers": [{"name": "a", "image": text}]}}
        return Call(self._choice([
            write("create", _PODS, "", pod, **_DRY_RUN),
            write("patch", _MAPS, "small-0", {text: {}}, STRATEGIC_MERGE_PATCH, **_DRY_RUN),
        ]))  # fmt: skip
