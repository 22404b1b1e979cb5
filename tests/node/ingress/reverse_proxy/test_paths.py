"""Which paths a rule is for: the table of Kubernetes' documentation, and what ingress-nginx makes of paths."""

import pytest

from minik8s.node.ingress.reverse_proxy.paths import PathRule, normalize

# https://kubernetes.io/docs/concepts/services-networking/ingress/#examples, and what the conformance features add
DOCUMENTED = [
    ("Prefix", "/", "/anything/at/all", True),
    ("Exact", "/foo", "/foo", True),
    ("Exact", "/foo", "/bar", False),
    ("Exact", "/foo", "/foo/", False),
    ("Exact", "/foo", "/FOO", False),
    ("Exact", "/foo/", "/foo", False),
    ("Prefix", "/foo", "/foo", True),
    ("Prefix", "/foo", "/foo/", True),
    ("Prefix", "/foo/", "/foo", True),
    ("Prefix", "/foo/", "/foo/", True),
    ("Prefix", "/aaa/bb", "/aaa/bbb", False),
    ("Prefix", "/aaa/bbb", "/aaa/bbb", True),
    ("Prefix", "/aaa/bbb/", "/aaa/bbb", True),
    ("Prefix", "/aaa/bbb", "/aaa/bbb/", True),
    ("Prefix", "/aaa/bbb", "/aaa/bbb/ccc", True),
    ("Prefix", "/aaa/bbb", "/aaa/bbbxyz", False),
    ("Prefix", "/aaa", "/aaa/ccc", True),
    ("Prefix", "/aaa", "/ccc", False),
    ("Prefix", "/aaa", "/aaaccc", False),
    ("Prefix", "/foo", "/FOO", False),
    ("ImplementationSpecific", "/foo", "/foo/bar", True),
]


@pytest.mark.parametrize(("type_", "rule", "path", "expected"), DOCUMENTED)
def test_path_matching_follows_the_kubernetes_documentation(type_: str, rule: str, path: str, expected: bool):
    assert PathRule(rule, type_).matches(path) is expected


# What ingress-nginx's own examples of the annotation say, and its most common uses.
@pytest.mark.parametrize(
    ("rule", "target", "path", "expected"),
    [
        ("/something(/|$)(.*)", "/$2", "/something", "/"),
        ("/something(/|$)(.*)", "/$2", "/something/", "/"),
        ("/something(/|$)(.*)", "/$2", "/something/new", "/new"),
        ("/testpath", "/", "/testpath/deep", "/"),
        ("/api/v1", "/v2", "/API/V1", "/v2"),
        ("/a/(.*)", "/$1/$7", "/a/x y", "/x%20y/"),
        ("/a/(.*)", "$1", "/a/b", "/b"),
        ("/a/(.*)", "/index.php?q=$1", "/a/b?c", "/index.php?q=b%3Fc"),
    ],
)
def test_rewrite_target_substitutes_regex_capture_groups(rule: str, target: str, path: str, expected: str):
    made = PathRule(rule, "ImplementationSpecific", is_regex=True)
    assert made.matches(path)
    assert made.rewrite(path, target) == expected


def test_use_regex_does_not_change_exact_and_prefix_path_types():
    assert not PathRule("/app", "Prefix", is_regex=True).matches("/apple")
    assert not PathRule("/app", "Exact", is_regex=True).matches("/app/le")
    assert PathRule("/app[0-9]", "ImplementationSpecific", is_regex=True).matches("/app12")


def test_path_regex_that_is_invalid_in_re2_is_rejected():
    with pytest.raises(ValueError, match="repetition"):
        PathRule("/(*)", is_regex=True).check_regex()


@pytest.mark.parametrize(
    ("asked", "meant"),
    [
        ("/", "/"),
        ("/a/", "/a/"),
        ("//a//b", "/a/b"),
        ("/public/../admin", "/admin"),
        ("/public/%2e%2E/admin", "/admin"),
        ("/public%2f..%2fadmin", "/admin"),
        ("/a/./b/..", "/a/"),
        ("/%61%20b", "/a b"),
    ],
)
def test_rules_match_the_normalized_path(asked: str, meant: str):
    assert normalize(asked) == meant


@pytest.mark.parametrize("asked", ["", "*", "a", "/..", "/a/../../b", "/%2e%2e/b", "/a%00"])
def test_invalid_paths_are_rejected(asked: str):
    with pytest.raises(ValueError, match="path"):
        normalize(asked)
