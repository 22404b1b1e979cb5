"""The table of `minik8s history`."""

from typing import Any

import msgspec
import pytest

from minik8s.cli.history import format_version_row
from minik8s.tools.timeline.document import ApiRequest, ObjectIdentity, TimelineObjectChange
from minik8s.tools.timeline.object_versions import VersionWithPredecessor

WEB = ObjectIdentity(id=0, kind="Pod", api_version="v1", resource="pods", namespace="a", name="web")
SECRET = msgspec.structs.replace(WEB, kind="Secret", resource="secrets")
PATH = "/api/v1/namespaces/a/pods"


def change(kind: str) -> TimelineObjectChange:
    return TimelineObjectChange(at_ms=1_767_312_000_000.0, revision=7, object=0, type=kind)


def request(verb: str, path: str = f"{PATH}/web", user: str = "jane", agent: str = "kubectl/v1 (linux)") -> ApiRequest:
    return ApiRequest(at_ms=0, user=user, agent=agent, verb=verb, path=path)


@pytest.mark.parametrize(
    ("version", "cells"),
    [
        ((change("create"), WEB, request("create", PATH), None, {}), ["jane", "kubectl/v1", "create", "created"]),
        ((change("delete"), WEB, request("delete"), {}, None), ["jane", "kubectl/v1", "delete", "deleted"]),
        ((change("delete"), WEB, None, {}, None), ["-", "-", "-", "deleted"]),
        ((change("update"), WEB, None, None, {}), ["-", "-", "-", "first known version"]),
        (
            (change("update"), WEB, request("patch", f"{PATH}/web/status", ""), {"a": 1, "b": 1}, {"a": 2}),
            ["-", "kubectl/v1", "patch status", "a=2, b-"],
        ),
        ((change("update"), SECRET, None, {"data": {"a": "1"}}, {"data": {"a": "2"}}), ["-", "-", "-", "data.a"]),
        (
            (change("update"), WEB, request("update", agent="\x1b[31m\t"), {"a": "1"}, {"a": "\x1b\n\x9b"}),
            ["jane", " [31m ", "update", "a=   "],
        ),
    ],
)
def test_history_prints_each_object_version_as_a_row_with_user_and_verb(
    version: tuple[Any, ...], cells: list[str]
) -> None:
    assert format_version_row(VersionWithPredecessor(*version)).split("\t") == ["7", "2026-01-02T00:00:00Z", *cells]
