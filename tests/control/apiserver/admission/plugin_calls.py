"""Calls one admission plugin without an API server."""

import pytest

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.admission.chain import AdmissionChain
from minik8s.control.apiserver.request.admission import AdmissionAttributes
from minik8s.control.apiserver.storage.stored_object import StoredObject, encode
from tests.control.apiserver.resources.kinds import KINDS
from tests.control.apiserver.running import run

NAMESPACES = {
    "default": {"metadata": {"name": "default"}, "status": {"phase": "Active"}},
    "leaving": {"metadata": {"name": "leaving"}, "status": {"phase": "Terminating"}},
}
OTHERS = {"gold": {"metadata": {"name": "gold"}, "value": 7, "preemptionPolicy": "Never"}}


class Namespaces:
    """A reader that knows NAMESPACES, and a PriorityClass."""

    async def get(self, plural, namespace, name):
        return (OTHERS if plural == "priorityclasses" else NAMESPACES).get(name)

    async def cached(self, plural, namespace, name):
        return await self.get(plural, namespace, name)

    async def list(self, plural, namespace=""):
        return list(OTHERS.values())

    async def stored(self, plural, namespace, name):
        found = await self.get(plural, namespace, name)
        return found and StoredObject(b"", encode(found, "0"), 1, 1, 1)


def attributes(
    kind="Pod", verb="create", namespace="default", name="x", subresource="", user="admin", old=None, reader=None
):
    return AdmissionAttributes(
        verb, KINDS[kind], namespace, name, subresource, user, (), old, False, reader or Namespaces()
    )


def admit(plugin, document, given):
    run(AdmissionChain([plugin]).mutate(document, given))
    run(AdmissionChain([plugin]).prepare(document, given))
    run(AdmissionChain([plugin]).validate(document, given))
    return document


def refusal(plugin, document, given):
    with pytest.raises(StatusError) as caught:
        admit(plugin, document, given)
    return caught.value
