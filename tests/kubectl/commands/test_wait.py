"""`kubectl wait` for several things, and for what is not there yet."""

import threading

import pytest

from tests.kubectl.server import PLACE, Server, configmap, run

OWNERS = [{"kind": "Pod", "name": "p"}, {"kind": "Node", "name": "n"}]


def test_all_wait_conditions_must_hold(server: Server, capfd: pytest.CaptureFixture[str]) -> None:
    named = "--for=jsonpath={.metadata.name}"
    assert run(server, "wait", "configmap/a", f"{named}=a", "--for=create") == 0
    assert capfd.readouterr().out == "configmap/a condition met\n" * 2
    assert run(server, "wait", "configmap/a", f"{named}=other", "--for=create", "--timeout=0") == 1
    assert capfd.readouterr().err == "error: condition not met for configmaps/a\n"


@pytest.mark.parametrize(
    "path",
    [
        ".metadata.name=a",
        "metadata.name='a'",
        "{.metadata.name}",
        "{metadata.name}=a",
        '{.metadata.ownerReferences[?(@.kind=="Pod")].name}=p',
        "{.metadata.labels}",
    ],
)
def test_wait_for_jsonpath_accepts_paths_with_or_without_braces(server: Server, path: str) -> None:
    server.objects[f"{PLACE}/a"]["metadata"]["ownerReferences"] = OWNERS
    assert run(server, "wait", "configmap/a", f"--for=jsonpath={path}", "--timeout=0") == 0


@pytest.mark.parametrize(
    ("path", "why"),
    [
        ("{.metadata.labels}=x", "jsonpath leads to a nested object or list which is not supported"),
        (".metadata.ownerReferences=x", "jsonpath leads to a nested object or list which is not supported"),
        ("{.metadata.ownerReferences[*].name}=p", "given jsonpath expression matches more than one value"),
        ("{.metadata.name}=", "jsonpath wait has to have a value after equal sign"),
        ("{.metadata.name}=a=b", "jsonpath wait format must be"),
        ("=a", "jsonpath expression cannot be empty"),
        ("{.metadata.name[}=a", "error parsing jsonpath"),
    ],
)
def test_wait_for_jsonpath_fails_at_once_if_the_path_is_not_a_single_value(
    server: Server, capfd: pytest.CaptureFixture[str], path: str, why: str
) -> None:
    server.objects[f"{PLACE}/a"]["metadata"]["ownerReferences"] = OWNERS
    assert run(server, "wait", "configmap/a", f"--for=jsonpath={path}", "--timeout=5s") == 1
    assert capfd.readouterr().err.startswith(f"error: {why}")


@pytest.mark.parametrize("meant", [["configmap/c"], ["configmap", "--selector=app=c"]])
def test_wait_for_create_finds_objects_by_name_or_labels(
    server: Server, capfd: pytest.CaptureFixture[str], meant: list[str]
) -> None:
    assert run(server, "wait", *meant, "--for=create", "--timeout=0") == 1
    assert capfd.readouterr().err == "error: timed out waiting for the condition\n"
    asked, answer = threading.Event(), server.answer

    def create_once_asked(method: str, target: str, body: dict) -> tuple[int, dict]:
        answered = answer(method, target, body)
        if target.startswith(PLACE) and not asked.is_set():
            asked.set()
            server.objects[f"{PLACE}/c"] = configmap(name="c", labels={"app": "c"})
        return answered

    server.answer = create_once_asked  # type: ignore[method-assign]
    assert run(server, "wait", *meant, "--for=create") == 0
    assert capfd.readouterr().out == "configmap/c condition met\n"
