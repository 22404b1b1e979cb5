"""Generates requests with each option of each verb, in the spellings of real clients and with odd values. Pure.

Go writes `true`, Python's urlencode `True`, and people write `1` or `yes`. `{revision}`, `{uid}` and `{token}` stand
for values that the scene of a request knows.
"""

import json
from collections.abc import Iterator
from typing import Any, NamedTuple

BOOLEANS = ("true", "True", "TRUE", "1", "t", "yes", "", "false", "False", "0", "f", "no", "false&{name}=true")
INTEGERS = ("0", "1", "01", "%2B1", "+1", "-1", "", "1.0", "1_0", "0x1", "x", "%D9%A1", "%C2%B2", "1&{name}=x")
LIMITS = (*INTEGERS, str(2**63 - 1), str(2**63))
DRY_RUNS = ("All", "all", "", "true", "All,All", "%5B%27All%27%5D", "All&dryRun=All", "All&dryRun=x", "x&dryRun=All")
REVISIONS = ("", "0", "00", "{revision}", "0{revision}", "%2B1", "-1", "x", "%D9%A1", str(2**64))
MATCHES = ("", "Exact", "NotOlderThan", "exact")
POLICIES = ("Orphan", "Foreground", "Background", "orphan", "", "Orphan&propagationPolicy=Background")
TIMES = ("2020-01-02T03:04:05Z", "2020-01-02T03:04:05.5%2B02:00", "2020-01-02", "2020-01-02T03:04:05", "now", "")

EVERY_VERB = {
    "pretty": ("true", "True", "t", "yes", "", "false"),
    "timeout": ("32s", "1m30s", "0", "-1s", "", "5", "x"),
    "unknown": ("x",),
}
SELECTORS = {
    "labelSelector": ("", "name%3Da", "name=a", "name+in+(a,b)", "!x", "a+b", "name=a&labelSelector=name=b"),
    "fieldSelector": ("", "metadata.name%3Da", "metadata.name==a", "metadata.name!=b", "x=y", "x"),
}
TABLES = {"includeObject": ("None", "Metadata", "Object", "object", "")}
LISTS = SELECTORS | {
    "limit": LIMITS,
    "timeoutSeconds": ("0", "600", "", "x", "1.5"),
    "resourceVersion": REVISIONS,
    "resourceVersionMatch": MATCHES,
    "continue": ("", "x", "{token}"),
    "sendInitialEvents": ("true", "false", ""),
    "allowWatchBookmarks": ("true",),
    "shardSelector": ("x",),
}
WRITES = {
    "dryRun": DRY_RUNS,
    "fieldManager": ("me", "", "a+b", "%C3%A9", "a%0A", "%C2%A0", "x" * 128, "x" * 129, "me&fieldManager=you"),
    "fieldValidation": ("Strict", "Warn", "Ignore", "strict", "", "true", "Ignore&fieldValidation=Strict"),
    "force": ("true", "false", ""),
}
DELETIONS = {
    "dryRun": DRY_RUNS,
    "gracePeriodSeconds": (*INTEGERS, "60", str(2**63)),
    "orphanDependents": BOOLEANS,
    "propagationPolicy": POLICIES,
    "uid": ("{uid}", "other", ""),
    "resourceVersion": ("{revision}", "0", "1", ""),
    "ignoreStoreReadErrorWithClusterBreakingPotential": ("true",),
}
DELETION_BODIES: dict[str, tuple[Any, ...]] = {
    "dryRun": (["All"], ["All", "All"], ["all"], [""], [None], [], None, "All", True),
    "DryRun": (["All"],),
    "gracePeriodSeconds": (0, 5, -1, None, "5", 5.0, 5.5, True, 2**63),
    "orphanDependents": (True, False, None, "true", 1),
    "propagationPolicy": ("Orphan", "Foreground", "Background", "orphan", "", None, 1),
    "preconditions": (
        *({"uid": uid} for uid in ("{uid}", "other", "", None)),
        *({"resourceVersion": revision} for revision in ("{revision}", "1", "", 1)),
        *({}, None, "x"),
    ),
    "ignoreStoreReadErrorWithClusterBreakingPotential": (True, "x"),
    "kind": ("DeleteOptions", "Pod", "", None),
    "apiVersion": ("v1", "meta.k8s.io/v1", "apps/v1", "", None),
    "unknown": (1,),
}
LOGS = {
    **dict.fromkeys(("follow", "previous", "timestamps"), BOOLEANS),
    **dict.fromkeys(("tailLines", "limitBytes", "sinceSeconds"), LIMITS),
    "sinceTime": (*TIMES, f"{TIMES[0]}&sinceSeconds=1", f"{TIMES[0]}&sinceSeconds=0", "&sinceSeconds=1"),
    "container": ("c", "", "other", "c&container=other"),
    "insecureSkipTLSVerifyBackend": ("True", "false"),
    "stream": ("All", "Stdout", "x", ""),
}
TERMINALS = {
    **dict.fromkeys(("stdin", "stdout", "stderr", "tty"), ("true", "True", "1", "", "False", "0")),
    "command": ("ls", "", "a+b&command=c%26d"),
    "container": ("c", "other"),
}
PORTS = {"ports": ("80", "080", "80,81&ports=82", "", "80,", "0", "65536", "-1", "%2B80", "x")}


class Case(NamedTuple):
    """One request. `verb` names what `scenes` does with it."""

    verb: str
    query: str = ""
    body: str = ""  # DeleteOptions as JSON

    def __str__(self) -> str:
        return f"{self.verb} ?{self.query} {self.body}".removesuffix(" ")


def generate() -> list[Case]:
    """Returns all requests, each once."""
    cases: list[Case] = []
    for verb, queries in _queries_by_verb().items():
        cases += [Case(verb, query) for query in ("", *queries)]
    for verb in ("delete", "deletecollection", "evict"):
        cases += _deletions_with_bodies(verb)
    return list(dict.fromkeys(cases))


def _queries_by_verb() -> dict[str, list[str]]:
    deletions = [*_each(DELETIONS | EVERY_VERB), "orphanDependents=false&propagationPolicy=Orphan"]
    return {
        "get": [*_each({"resourceVersion": REVISIONS, "export": BOOLEANS, "watch": ("true",)} | EVERY_VERB), "limit=x"],
        "list": [*_each(LISTS | EVERY_VERB | TABLES | {"watch": BOOLEANS}), *_revision_combinations(), "dryRun=x"],
        "table": [*_each(TABLES)],
        "watch": [*_each(LISTS | EVERY_VERB), *_revision_combinations(), *_initial_events(), "timeoutSeconds=-1"],
        "watch-path": ["watch=false", "allowWatchBookmarks=true", "sendInitialEvents=true", *_matches(), "limit=x"],
        "create": [*_each(WRITES | EVERY_VERB), "limit=x", "gracePeriodSeconds=x"],
        "update": [*_each(WRITES | EVERY_VERB)],
        "patch": [*_each(WRITES | EVERY_VERB)],
        "apply": [*_each(WRITES), *_each(WRITES | {"force": BOOLEANS}, "fieldManager=me&")],
        "delete": [*deletions, "limit=x", "fieldManager=%0A", "fieldValidation=x"],
        "deletecollection": [*deletions, *_each(LISTS), "watch=true", "labelSelector=none&propagationPolicy=x"],
        "evict": [*_each(WRITES), "gracePeriodSeconds=0", "propagationPolicy=x"],
        "log": [*_each(LOGS), "timeout=x"],
        "exec": [*_each(TERMINALS)],
        "attach": [*_each(TERMINALS)],
        "portforward": [*_each(PORTS)],
    }


def _each(options: dict[str, Any], prefix: str = "") -> Iterator[str]:
    for name, values in options.items():
        yield from (f"{prefix}{name}={value}".replace("{name}", name) for value in values)


def _revision_combinations() -> Iterator[str]:
    for revision in ("", "0", "00", "{revision}", "x"):
        for match in MATCHES[:3]:
            for rest in ("", "&limit=1", "&limit=x", "&continue={token}"):
                yield f"resourceVersion={revision}&resourceVersionMatch={match}{rest}"


def _matches() -> Iterator[str]:
    return _each({"resourceVersionMatch": MATCHES}, "resourceVersion={revision}&")


def _initial_events() -> Iterator[str]:
    for revision in ("", "0", "{revision}"):
        for send in ("true", "True", "false"):
            query = f"resourceVersion={revision}&resourceVersionMatch=NotOlderThan&sendInitialEvents={send}"
            yield from (query, f"{query}&allowWatchBookmarks=True")


def _deletions_with_bodies(verb: str) -> Iterator[Case]:
    for name, values in DELETION_BODIES.items():
        yield from (Case(verb, "", json.dumps({name: value})) for value in values)
    yield Case(verb, "", '{"orphanDependents": true, "propagationPolicy": "Orphan"}')
    queries = ("dryRun=All", "dryRun=x", "gracePeriodSeconds=0", "gracePeriodSeconds=x", "orphanDependents=True")
    bodies = ("{}", "null", '{"dryRun": ["All"]}', '{"dryRun": ["All", "All"]}', '{"propagationPolicy": "Foreground"}')
    for query in (*queries, "uid=other", "resourceVersion={revision}"):
        yield from (Case(verb, query, body) for body in bodies)
    if verb != "evict":
        yield from (Case(verb, "", body) for body in (" ", "[]", "{"))
