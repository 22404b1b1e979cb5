"""What one rule allows, and what it covers of another: each line of upstream's semantics is a row."""

import itertools
import random

import pytest

from minik8s.api.rbac_rules import ParsedPolicyRule, compact_rules, parse_rule_documents, uncovered_rules
from minik8s.control.apiserver.authz.bootstrap_policy import parse_rule
from minik8s.control.apiserver.request.authorization import Attributes
from minik8s.control.apiserver.request.users import User

BOB = User("bob")


def rule(text: str) -> ParsedPolicyRule:
    return parse_rule_documents([parse_rule(text)])[0]


def asked(text: str) -> Attributes:
    """VERB [GROUP:]RESOURCE[/SUBRESOURCE] [NAME], or VERB /PATH."""
    verb, what, *name = text.split()
    if what.startswith("/"):
        return Attributes(BOB, verb, path=what)
    group, _, resource = what.rpartition(":")
    resource, _, subresource = resource.partition("/")
    return Attributes(BOB, verb, group, "v1", resource, subresource, "default", *name)


@pytest.mark.parametrize(
    ("given", "request_", "expected"),
    [
        ("get pods", "get pods a", True),
        ("get pods", "list pods", False),
        ("* pods", "escalate pods", True),
        ("get pods", "get apps:pods a", False),
        ("get @* pods", "get apps:pods a", True),
        ("get @apps deployments", "get apps:deployments a", True),
        ("get @apps,batch jobs", "get batch:jobs a", True),
        ("get pods", "get pods/log a", False),
        ("get pods/log", "get pods/log a", True),
        ("get pods/log", "get pods a", False),
        ("get *", "get pods/log a", True),
        ("get */log", "get pods/log a", True),
        ("get */log", "get pods a", False),
        ("get */scale", "get pods/log a", False),
        ("get pods/*", "get pods/log a", False),
        ("get configmaps =a =b", "get configmaps b", True),
        ("get configmaps =a", "get configmaps b", False),
        ("list configmaps =a", "list configmaps", False),
        ("list configmaps =a", "list configmaps a", True),
        ("create configmaps =a", "create configmaps", False),
        ("get pods", "get /version", False),
        ("get /version", "get /version", True),
        ("get /version", "get /version/", False),
        ("get /version", "post /version", False),
        ("get /healthz/*", "get /healthz/ping", True),
        ("get /healthz/*", "get /healthz", False),
        ("get /health*", "get /healthz", True),
        ("* *", "get /anything/at/all", True),
        ("* *", "get pods a", False),
        ("* @* *", "get /version", False),
    ],
)
def test_rule_allows_matching_requests(given, request_, expected):
    assert rule(given).allows(asked(request_)) is expected


@pytest.mark.parametrize(
    ("held", "wanted", "expected"),
    [
        ("get,list pods", "get pods", True),
        ("get pods", "get,list pods", False),
        ("* @* *", "delete,escalate @apps deployments/scale =a", True),
        ("* pods", "get @apps pods", False),
        ("get *", "get pods/log", True),
        ("get */scale", "get deployments/scale", True),
        ("get */scale", "get deployments", False),
        ("get pods", "get *", False),
        ("get pods", "get pods =a", True),
        ("get pods =a", "get pods", False),
        ("get pods =a =b", "get pods =b", True),
        ("get pods =a", "get pods =a =b", False),
        ("get /healthz/*", "get /healthz/ping", True),
        ("get /healthz/*", "get /healthz/*", True),
        ("get /healthz", "get /healthz/*", False),
        ("* *", "get /healthz/*", True),
        ("* @* *", "get /healthz", False),
    ],
)
def test_held_rule_covers_a_requested_rule_only_if_it_grants_all_its_permissions(held, wanted, expected):
    assert (not uncovered_rules([rule(held)], [rule(wanted)])) is expected


def test_several_held_rules_can_jointly_cover_one_requested_rule():
    held = [rule("get pods"), rule("list pods services"), rule("get services")]
    assert uncovered_rules(held, [rule("get,list pods services")]) == []


def test_missing_permissions_are_listed_by_resource():
    found = compact_rules(
        uncovered_rules([rule("get pods")], [rule("get,list,watch pods services"), rule("get /metrics")])
    )
    assert [str(each) for each in found] == [
        '{APIGroups:[""], Resources:["pods"], Verbs:["list" "watch"]}',
        '{APIGroups:[""], Resources:["services"], Verbs:["get" "list" "watch"]}',
        '{NonResourceURLs:["/metrics"], Verbs:["get"]}',
    ]


VERBS, GROUPS = ("get", "list", "x"), ("", "apps", "x")
RESOURCES = (("pods", ""), ("pods", "log"), ("nodes", "log"), ("x", ""), ("x", "x"))
NAMES, PATHS = ("", "a", "b", "x"), ("/a", "/a/b", "/ab", "/x")
REQUESTS = [
    Attributes(BOB, verb, group, "v1", resource, subresource, name=name)
    for verb, group, (resource, subresource), name in itertools.product(VERBS, GROUPS, RESOURCES, NAMES)
] + [Attributes(BOB, verb, path=path) for verb, path in itertools.product(VERBS, PATHS)]


def some(rng, *values, at_most=2):
    return tuple(rng.sample(values, rng.randint(1, at_most)))


def random_rule(rng):
    verbs = some(rng, "get", "list", "*")
    if rng.random() < 0.2:
        return ParsedPolicyRule(verbs, urls=some(rng, "/a", "/a/*", "/a*", "*"))
    names = some(rng, "a", "b") if rng.random() < 0.3 else ()
    resources = some(rng, "pods", "pods/log", "nodes/log", "*/log", "*")
    return ParsedPolicyRule(verbs, some(rng, "", "apps", "*"), resources, names)


@pytest.mark.parametrize("seed", range(4))
def test_held_plus_missing_rules_allow_everything_that_random_requested_rules_allow(seed):
    rng = random.Random(seed)
    covered = 0
    for _ in range(250):
        held = [random_rule(rng) for _ in range(rng.randint(1, 4))]
        wanted = [random_rule(rng) for _ in range(rng.randint(1, 2))]
        lacking = uncovered_rules(held, wanted)
        covered += not lacking
        for request in REQUESTS:
            if any(rule.allows(request) for rule in wanted):
                assert any(rule.allows(request) for rule in [*held, *lacking]), (held, wanted, request)
    assert 10 < covered < 240  # Or the rules are not random enough to say anything.
