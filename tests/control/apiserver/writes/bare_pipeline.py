"""The write pipeline over an empty store, with one admission plugin that the test steers. It starts at once."""

import copy
import functools
import inspect
import json
import random

from minik8s.api.request import APPLY_PATCH, JSON, MERGE_PATCH, Request
from minik8s.control.apiserver.admission.chain import AdmissionChain
from minik8s.control.apiserver.extensions.conversion import NoConversion
from minik8s.control.apiserver.extensions.custom_kind import build_resources
from minik8s.control.apiserver.extensions.custom_object_decoding import ConversionCache
from minik8s.control.apiserver.request.admission import EVERYTHING, AdmissionPlugin
from minik8s.control.apiserver.request.delete_options import DeleteOptions
from minik8s.control.apiserver.request.subresource_views import OBJECT
from minik8s.control.apiserver.request.users import ADMIN
from minik8s.control.apiserver.request.write_call import WriteCall
from minik8s.control.apiserver.storage.leases import EventLeases
from minik8s.control.apiserver.storage.registry import Registry
from minik8s.control.apiserver.storage.stored_object import object_key
from minik8s.control.apiserver.writes.admission_pipeline import AdmissionPipeline
from minik8s.control.apiserver.writes.pipeline import WritePipeline
from minik8s.control.apiserver.writes.subresources import SCALE, STATUS
from tests.control.apiserver.admission_attributes import EveryNamespace
from tests.control.apiserver.extensions.samples import definition, version
from tests.control.apiserver.harness import local_store
from tests.helpers.clocks import LoopClock
from tests.sim.control.steered import in_virtual_time

OWNER = {"apiVersion": "v1", "kind": "ConfigMap", "name": "o", "uid": "u"}
_VIEWS = {"": OBJECT, "status": STATUS, "scale": SCALE}


def custom_kind(**properties):
    """The kind Gadget, whose objects can have any fields besides these."""
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True, "properties": properties}
    served = version(schema={"openAPIV3Schema": schema}, subresources={"status": {}})
    return build_resources(definition(served), NoConversion(), ConversionCache())[0]


def with_metadata(**fields):
    return {"metadata": {"name": "a", **fields}}


def write_call(verb, resource, body=None, *, name="a", sub="", content_type=JSON, query=None, user=ADMIN, **fields):
    encoded = body if isinstance(body, bytes) else json.dumps(body).encode()
    place = (resource.group, resource.version, resource.plural, "default" if resource.namespaced else "", name, sub)
    request = Request(verb, *place, {"fieldManager": "test"} | (query or {}), encoded, content_type)
    return WriteCall(user, resource, request, **fields)


class SteeredPlugin(AdmissionPlugin):
    """Records what each step of admission has seen last. Each mutation runs the next function of `mutations`."""

    on_create = on_update = on_delete = on_connect = EVERYTHING

    def __init__(self):
        self.mutations = []
        self.documents = {}
        self.attributes = {}

    async def mutate(self, document, attributes):
        self._record("mutate", document, attributes)
        if self.mutations and inspect.isawaitable(result := self.mutations.pop(0)(document)):
            await result

    async def prepare(self, document, attributes):
        self._record("prepare", document, attributes)

    async def validate(self, document, attributes):
        self._record("validate", document, attributes)

    def _record(self, step, document, attributes):
        self.documents[step] = copy.deepcopy(document)
        self.attributes[step] = attributes


class BarePipeline:
    """Writes the object `a`. Each verb returns the document of the response, and keeps `request` and `response`."""

    def __init__(self, store):
        clock = LoopClock()
        self.rng = random.Random(1)
        self.plugin = SteeredPlugin()
        self.registry = Registry(store, rng=random.Random(2))
        self.admission = AdmissionPipeline(AdmissionChain([self.plugin]), EveryNamespace(), clock=clock, rng=self.rng)
        leases = EventLeases(store, clock=clock)
        self.pipeline = WritePipeline(self.registry, leases, self.admission, clock=clock, rng=self.rng)

    async def create(self, resource, body, **options):
        return await self._send(self.pipeline.create, write_call("create", resource, body, name="", **options))

    async def update(self, resource, body, sub="", **options):
        call = write_call("update", resource, body, sub=sub, **options)
        return await self._send(self.pipeline.update, call, _VIEWS[sub])

    async def patch(self, resource, body, content_type=MERGE_PATCH, sub="", **options):
        call = write_call("patch", resource, body, content_type=content_type, sub=sub, **options)
        return await self._send(self.pipeline.patch, call, _VIEWS[sub])

    async def apply(self, resource, body, **options):
        config = {"apiVersion": resource.api_version, "kind": resource.kind} | with_metadata() | body
        return await self.patch(resource, config, APPLY_PATCH, **options)

    async def bind(self, resource, node):
        binding = with_metadata() | {"target": {"name": node}}
        return await self._send(self.pipeline.bind, write_call("create", resource, binding, sub="binding"))

    async def delete(self, resource, **options):
        call = write_call("delete", resource, delete_options=DeleteOptions(**options))
        return await self._send(self.pipeline.delete, call)

    async def stored(self, resource, name="a"):
        found = await self.registry.get(object_key(resource, "default", name))
        return found and found.document()

    async def store_unchecked(self, resource, document):
        """Stores an object as another release or another API server could have."""
        head = {"apiVersion": resource.api_version, "kind": resource.kind}
        metadata = {"namespace": "default", "uid": "u1"} | document["metadata"]
        key = object_key(resource, "default", metadata["name"])
        return await self.registry.create(key, head | document | {"metadata": metadata})

    async def _send(self, handle, call, *view):
        self.request = call.request
        self.response = await handle(call, *view)
        return json.loads(self.response.body)


def with_pipeline(test):
    """Runs a test in virtual time, and gives it a BarePipeline as its first argument."""

    @in_virtual_time
    @functools.wraps(test)
    async def run_test(**parameters):
        async with local_store(clock=LoopClock()) as store:
            await test(BarePipeline(store), **parameters)

    run_test.__signature__ = inspect.Signature(list(inspect.signature(test).parameters.values())[1:])
    return run_test
