"""Who acts as another: whoever may, in all parts."""

from dataclasses import replace

import pytest

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.authn.credentials import RequestCredentials
from minik8s.control.apiserver.authn.impersonation import Impersonator
from minik8s.control.apiserver.request.authorization import NO_OPINION, AuthorizationResult, Decision
from minik8s.control.apiserver.request.users import ANONYMOUS, User
from tests.control.apiserver.harness import scenario

CALLER = User("ann", ("devs", "system:authenticated"), "u1")


class Asked:
    """An authorizer that allows all but what it is told to refuse, and remembers the questions."""

    def __init__(self, *refused):
        self.refused, self.questions = refused, []

    async def authorize(self, attributes):
        question = (attributes.group, attributes.full_resource, attributes.namespace, attributes.name)
        assert (attributes.user, attributes.verb) == (CALLER, "impersonate")
        self.questions.append(question)
        return NO_OPINION if question[1] in self.refused else AuthorizationResult(Decision.ALLOW)


def headers(*pairs):
    return RequestCredentials(headers=[(f"impersonate-{name}", value) for name, value in pairs])


async def act_as(*pairs, authorizer=None):
    return await Impersonator(authorizer or Asked()).apply(CALLER, headers(*pairs))


@scenario
async def test_user_is_unchanged_without_impersonation_headers():
    assert await act_as() is CALLER


@scenario
async def test_impersonated_user_is_authenticated_and_audit_has_the_original_user():
    asked = Asked()
    user = await act_as(("user", "bob"), ("group", "a"), ("group", "b"), ("uid", "7"), authorizer=asked)
    assert user == User("bob", ("a", "b", "system:authenticated"), "7")
    assert user.impersonator is CALLER
    assert asked.questions == [
        ("", "users", "", "bob"),
        ("", "groups", "", "a"),
        ("", "groups", "", "b"),
        ("authentication.k8s.io", "uids", "", "7"),
    ]


@scenario
async def test_impersonate_extra_headers_are_unescaped_and_authorized_per_value():
    asked = Asked()
    pairs = [("user", "bob"), ("extra-scopes", "view"), ("extra-scopes", "edit"), ("extra-acme.com%2fproject", "x")]
    user = await act_as(*pairs, authorizer=asked)
    assert user.extra == {"scopes": ("view", "edit"), "acme.com/project": ("x",)}
    assert asked.questions[1:] == [
        ("authentication.k8s.io", "userextras/scopes", "", "view"),
        ("authentication.k8s.io", "userextras/scopes", "", "edit"),
        ("authentication.k8s.io", "userextras/acme.com/project", "", "x"),
    ]


@scenario
async def test_impersonated_service_account_gets_its_groups():
    asked = Asked()
    user = await act_as(("user", "system:serviceaccount:ns:robot"), authorizer=asked)
    assert user.groups == ("system:serviceaccounts", "system:serviceaccounts:ns", "system:authenticated")
    assert asked.questions == [("", "serviceaccounts", "ns", "robot")]


@scenario
async def test_anonymous_user_can_be_impersonated():
    assert await act_as(("user", "system:anonymous")) == ANONYMOUS


@pytest.mark.parametrize(
    ("what", "pairs"),
    [
        ("users", [("user", "bob")]),
        ("groups", [("user", "bob"), ("group", "system:masters")]),
        ("uids", [("user", "bob"), ("uid", "7")]),
        ("userextras/x", [("user", "bob"), ("extra-x", "y")]),
        ("serviceaccounts", [("user", "system:serviceaccount:ns:robot")]),
    ],
)
def test_each_impersonation_header_needs_permission(what, pairs):
    @scenario
    async def check():
        with pytest.raises(StatusError) as caught:
            await act_as(*pairs, authorizer=Asked(what))
        assert caught.value.code == 403
        assert f'User "ann" cannot impersonate resource "{what}"' in caught.value.message

    check()


@pytest.mark.parametrize(
    ("pair", "fields"),
    [
        (("group", "system:masters"), 'UID:"", Groups:[]string{"system:masters"}, Extra:map[string][]string(nil)'),
        (("uid", "7"), 'UID:"7", Groups:[]string(nil), Extra:map[string][]string(nil)'),
        (("extra-x", "y"), 'UID:"", Groups:[]string(nil), Extra:map[string][]string{"x":[]string{"y"}}'),
    ],
)
def test_impersonation_without_a_user_is_a_bad_request(pair, fields):
    @scenario
    async def check():
        with pytest.raises(StatusError) as caught:
            await act_as(pair)
        wanted = f'requested &user.DefaultInfo{{Name:"", {fields}}} without impersonating a user name'
        assert (caught.value.code, caught.value.message) == (400, wanted)

    check()


def test_user_equality_ignores_the_impersonator():
    assert replace(CALLER, impersonator=ANONYMOUS) == CALLER
    assert CALLER.to_user_info() == {"username": "ann", "uid": "u1", "groups": ["devs", "system:authenticated"]}
