"""Who acts as another: whoever may, in all parts."""

from dataclasses import replace

import pytest

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.authn.credentials import RequestCredentials
from minik8s.control.apiserver.authn.impersonation import Impersonator
from minik8s.control.apiserver.request.authorization import NO_OPINION, Attributes, AuthorizationResult, Decision
from minik8s.control.apiserver.request.users import ANONYMOUS, User
from tests.control.apiserver.harness import scenario

CALLER = User("ann", ("devs", "system:authenticated"), "u1")


class Asked:
    """An authorizer that allows all but what it is told to refuse, and remembers the questions."""

    def __init__(self, *refused):
        self.refused, self.questions = refused, []

    async def authorize(self, attributes):
        question = (attributes.group, attributes.full_resource, attributes.namespace, attributes.name)
        assert attributes.user == CALLER
        if attributes.verb != "impersonate":
            return NO_OPINION
        self.questions.append(question)
        return NO_OPINION if question[1] in self.refused else AuthorizationResult(Decision.ALLOW)


def headers(*pairs):
    return RequestCredentials(headers=[(f"impersonate-{name}", value) for name, value in pairs])


class Granted:
    """An authorizer that allows only the given permissions: `VERB GROUP RESOURCE NAMESPACE NAME`, with `-` for none."""

    def __init__(self, *permissions):
        self.permissions = permissions

    async def authorize(self, attributes):
        parts = (attributes.verb, attributes.group, attributes.full_resource, attributes.namespace, attributes.name)
        is_granted = " ".join(part or "-" for part in parts) in self.permissions
        return AuthorizationResult(Decision.ALLOW) if is_granted else NO_OPINION


async def act_as(*pairs, authorizer=None, caller=CALLER):
    listing = Attributes(caller, "list", "", "v1", "pods", namespace="shop")
    return (await Impersonator(authorizer or Asked()).apply(listing, headers(*pairs))).user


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
        ("authentication.k8s.io", "uids", "", "7"),
        ("", "groups", "", "a"),
        ("", "groups", "", "b"),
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


@pytest.mark.parametrize("name", ["ns:a:b", "ns:A", "n.s:a", "ns:", "ns"])
@scenario
async def test_a_name_that_no_service_account_can_have_is_a_user(name):
    asked = Asked()
    user = await act_as(("user", f"system:serviceaccount:{name}"), authorizer=asked)
    assert user.groups == ("system:authenticated",)
    assert asked.questions == [("", "users", "", f"system:serviceaccount:{name}")]


AUTHN = "authentication.k8s.io"
AGENT = User("system:serviceaccount:ns:agent", extra={"authentication.kubernetes.io/node-name": ("n1",)})
# Mode → the user, the permission for that user, and the groups that result.
MODES = {
    "user-info": ("bob", "users - bob", ()),
    "serviceaccount": (
        "system:serviceaccount:ns:robot",
        "serviceaccounts ns robot",
        ("system:serviceaccounts", "system:serviceaccounts:ns"),
    ),
    "arbitrary-node": ("system:node:n2", "nodes - n2", ("system:nodes",)),
    "associated-node": ("system:node:n1", "nodes - *", ("system:nodes",)),
}


def mode_permissions(mode, verb="list"):
    return f"impersonate:{mode} {AUTHN} {MODES[mode][1]}", f"impersonate-on:{mode}:{verb} - pods shop -"


@pytest.mark.parametrize("mode", MODES)
@scenario
async def test_constrained_impersonation_needs_a_permission_for_the_user_and_one_for_the_request(mode):
    name, _, groups = MODES[mode]
    for_user, for_request = mode_permissions(mode)
    user = await act_as(("user", name), authorizer=Granted(for_user, for_request), caller=AGENT)
    assert user == User(name, (*groups, "system:authenticated"))
    assert (user.impersonator, user.impersonation_constraint) == (AGENT, f"impersonate:{mode}")
    for too_little in ([for_user], [for_request], mode_permissions(mode, "get")):
        with pytest.raises(StatusError, match="cannot impersonate"):
            await act_as(("user", name), authorizer=Granted(*too_little), caller=AGENT)


@pytest.mark.parametrize(
    ("mode", "pairs", "permission"),
    [
        ("user-info", [("user", "bob"), ("group", "a")], "groups - b"),
        ("user-info", [("user", "bob"), ("group", "system:masters")], "groups - system:masters"),
        ("user-info", [("user", "bob"), ("extra-plain", "x")], "userextras/plain - x"),
        ("user-info", [("user", "system:node:n1")], "users - system:node:n1"),
        ("serviceaccount", [("user", "system:serviceaccount:ns:robot"), ("group", "a")], "groups - a"),
        ("arbitrary-node", [("user", "system:node:n2"), ("uid", "7")], "uids - 7"),
        ("associated-node", [("user", "system:node:n2")], "nodes - n2"),
    ],
)
@scenario
async def test_constrained_impersonation_refuses_users_outside_its_mode(mode, pairs, permission):
    granted = Granted(*mode_permissions(mode), f"impersonate:{mode} {AUTHN} {permission}")
    with pytest.raises(StatusError, match="cannot impersonate"):
        await act_as(*pairs, authorizer=granted, caller=AGENT)


@scenario
async def test_refusal_names_the_part_of_the_user_that_a_constrained_mode_lacks():
    granted = Granted(*mode_permissions("user-info"))
    with pytest.raises(StatusError, match='cannot impersonate:user-info resource "uids"'):
        await act_as(("user", MODES["user-info"][0]), ("uid", "7"), authorizer=granted, caller=AGENT)
