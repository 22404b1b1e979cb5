"""What is asked of authorizers for a request, and how a refusal reads."""

import pytest

from minik8s.api.request import Request
from minik8s.control.apiserver.request.authorization import Attributes, attributes_from_request, forbidden_error
from minik8s.control.apiserver.request.users import User

BOB = User("bob")


@pytest.mark.parametrize(
    ("selector", "value"),
    [
        ("metadata.name=a", "a"),
        ("spec.nodeName=n,metadata.name==a", "a"),
        ("metadata.name!=a", ""),
        ("spec.x=1\\,metadata.name=a", ""),
        ("metadata.name=a/b", ""),
        ("", ""),
    ],
)
def test_list_with_a_name_selector_is_authorized_as_that_object(selector, value):
    intent = attributes_from_request(
        BOB, Request("list", "", "v1", "pods", "default", query={"fieldSelector": selector})
    )
    assert intent.name == value


def test_deletecollection_has_no_name_whatever_its_selector():
    request = Request("deletecollection", "", "v1", "pods", "default", query={"fieldSelector": "metadata.name=a"})
    intent = attributes_from_request(BOB, request)
    assert (intent.name, intent.field_selector) == ("", "metadata.name=a")


def test_namespace_object_is_authorized_within_its_own_namespace():
    intent = attributes_from_request(BOB, Request("get", "", "v1", "namespaces", name="team"))
    assert (intent.namespace, intent.name) == ("team", "team")


@pytest.mark.parametrize(
    ("intent", "message"),
    [
        (
            Attributes(BOB, "get", "apps", "v1", "deployments", "scale", "team", "web"),
            'deployments.apps "web" is forbidden: User "bob" cannot get resource "deployments/scale" in API group '
            '"apps" in the namespace "team"',
        ),
        (Attributes(BOB, "get", path="/metrics"), 'forbidden: User "bob" cannot get path "/metrics"'),
    ],
)
def test_denial_names_user_verb_resource_and_namespace(intent, message):
    assert forbidden_error(intent).message == message
