"""Nothing is created in a namespace that is not there or goes."""

import pytest

from minik8s.api.errors import Cause
from minik8s.control.apiserver.admission.namespace_lifecycle import NamespaceLifecycle
from minik8s.control.apiserver.storage.stored_object import StoredObject, encode
from tests.control.apiserver.admission.plugin_calls import Namespaces, admit, attributes, refusal


def test_create_in_a_missing_namespace_is_rejected():
    found = refusal(NamespaceLifecycle(), {}, attributes(namespace="nope"))
    assert (found.code, found.message) == (404, 'namespaces "nope" not found')


def test_create_in_a_terminating_namespace_is_rejected():
    found = refusal(NamespaceLifecycle(), {}, attributes(namespace="leaving"))
    assert (found.code, found.message) == (
        403,
        'pods "x" is forbidden: unable to create new content in namespace leaving because it is being terminated',
    )
    assert found.causes == (
        Cause("NamespaceTerminating", "namespace leaving is being terminated", "metadata.namespace"),
    )


def test_update_in_a_terminating_namespace_is_allowed():
    admit(NamespaceLifecycle(), {}, attributes(verb="update", namespace="leaving", old={}))
    admit(NamespaceLifecycle(), {}, attributes(verb="delete", namespace="leaving"))


@pytest.mark.parametrize("name", ["default", "kube-system", "kube-public"])
def test_system_namespaces_cannot_be_deleted(name):
    found = refusal(NamespaceLifecycle(), {}, attributes("Namespace", "delete", "", name))
    assert found.message == f'namespaces "{name}" is forbidden: this namespace may not be deleted'


class Cached(Namespaces):
    """A reader that has all namespaces in its cache, and must not read the store."""

    async def get(self, plural, namespace, name):
        raise AssertionError("the store was read")

    async def stored(self, plural, namespace, name):
        metadata = {"name": name, "annotations": {"phase": "Terminating", "note": 'no "deletionTimestamp"'}}
        return StoredObject(b"", encode({"metadata": metadata}, "0"), 1, 1, 1)


@pytest.mark.parametrize(("subresource", "guards"), [("", 1), ("binding", 0)])
def test_a_create_in_an_active_namespace_does_not_read_the_store(subresource, guards):
    given = attributes(subresource=subresource, reader=Cached())
    admit(NamespaceLifecycle(), {}, given)
    assert len(given.upon) == guards
