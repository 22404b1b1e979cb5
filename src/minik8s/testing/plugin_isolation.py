"""The part of the pytest plugin that decides when the user's clusters are hidden, and from which tests.

A run is isolated from before its first conftest.py. With --minik8s-no-isolate, only the tests with our fixtures are.
isolated_environment.py and isolation.py do the hiding.
"""

from __future__ import annotations  # Otherwise pytest would load the types of annotations in every run.

import os
import sys
from collections.abc import Iterator
from types import LazyImportType
from typing import Any
lazy from pathlib import Path

import pytest

from minik8s.testing.plugin_options import SHARED_DIRECTORY, early_flag, kept_name
lazy from minik8s.cluster.directory.cluster import load_cluster
lazy from minik8s.cluster.directory.record_files import ClusterError, default_data_directory
lazy from minik8s.testing.isolated_environment import isolate_environment
lazy from minik8s.testing.isolation import Isolation

KUBECONFIG: pytest.StashKey[str] = pytest.StashKey()  # of the cluster of the fixture `minik8s`
_ENVIRONMENTS: pytest.StashKey[list[dict[str, str]]] = pytest.StashKey()
"""The user's environment at several moments before the tests. They name the servers to protect."""
_ISOLATION: pytest.StashKey[Isolation] = pytest.StashKey()
_IMPORT_ISOLATION: pytest.StashKey[Isolation] = pytest.StashKey()
"""Guards the imports of an isolated run. The tests get another, because imports can name further servers."""
_ISOLATED_FOR: pytest.StashKey[set[str]] = pytest.StashKey()
"""Our fixtures that the running test uses."""
_REMOVED: pytest.StashKey[dict[str, str]] = pytest.StashKey()
_PLACEHOLDERS: pytest.StashKey[dict[str, str]] = pytest.StashKey()
"""The variables that the isolation of the run has removed, and those that it has set."""

_WHOLE_RUN = "run"
"""Stands among the fixtures of every test in an isolated run."""
_REMOVED_VARIABLES = "minik8s_removed_variables"
"""The key under which pytest-xdist's workers receive the variables that they lack, which their guards need."""


def __dir__() -> list[str]:
    """Leave out the lazy imports. pytest reads every name of a plugin, and would load them all."""
    return [name for name, value in globals().items() if not isinstance(value, LazyImportType)]


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Isolate the run before any conftest.py is imported."""
    options = early_config.known_args_namespace
    if options.minik8s_isolate and options.minik8s_no_isolate:
        raise pytest.UsageError("--minik8s-isolate cannot be used with --minik8s-no-isolate")
    _isolate_run(early_config)


def pytest_report_header(config: pytest.Config) -> list[str]:
    """Explain the host that the errors of clients will name."""
    if _PLACEHOLDERS not in config.stash:
        return []
    return ["minik8s: your own clusters and stores are hidden from the tests; --minik8s-no-isolate shows them"]


def pytest_configure(config: pytest.Config) -> None:
    """Remember the variables that name the user's servers."""
    if config.getoption("--minik8s-isolate") and _PLACEHOLDERS not in config.stash:
        raise pytest.UsageError(
            "--minik8s-isolate comes too late, because a conftest.py loads the plugin: add `-p minik8s.testing.plugin`"
        )
    _isolate_run(config)  # A conftest.py may have loaded the plugin.
    config.stash[_ENVIRONMENTS] = [dict(os.environ)]
    if removed := getattr(config, "workerinput", {}).get(_REMOVED_VARIABLES, config.stash.get(_REMOVED, {})):
        config.stash[_ENVIRONMENTS].append(os.environ | removed)


def pytest_collection_finish(session: pytest.Session) -> None:
    """Remember them again, as the imported modules may have set further ones."""
    session.config.stash.setdefault(_ENVIRONMENTS, []).append(dict(os.environ))
    if _IMPORT_ISOLATION in session.config.stash:
        session.config.stash[_IMPORT_ISOLATION].guard.close()


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Tell a worker of pytest-xdist which variables it has not inherited."""
    node.workerinput[_REMOVED_VARIABLES] = node.config.stash.get(_REMOVED, {})


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Isolate a test before its first fixture, if it uses one of ours."""
    item.config.stash[_ISOLATED_FOR] = _our_fixtures(item)
    _isolate(item.config, item.config.stash[_ISOLATED_FOR])
    # If the cluster has started while an earlier test had patched the variable, the end of that patch has reset it.
    stash = item.config.stash
    if "minik8s" in stash.get(_ISOLATED_FOR, set()) and KUBECONFIG in stash and _must_hide_kubeconfig(item.config):
        os.environ["KUBECONFIG"] = stash[KUBECONFIG]


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> Iterator[None]:
    """End the isolation after the test's fixtures. Between two isolated tests, a thread must not find a gap."""
    yield
    item.config.stash[_ISOLATED_FOR] = set()
    if nextitem is None or not _our_fixtures(nextitem):
        _isolate(item.config, set())


@pytest.hookimpl(hookwrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[Any], request: pytest.FixtureRequest) -> Iterator[None]:
    """Let a fixture that outlives its test end as isolated as it began, in whichever test that happens."""
    yield
    if fixturedef.scope != "function":
        fixtures = set(request.config.stash.get(_ISOLATED_FOR, set()))
        fixturedef.addfinalizer(lambda: _isolate(request.config, fixtures))  # The last one runs first.


def pytest_fixture_post_finalizer(request: pytest.FixtureRequest) -> None:
    """Return to the isolation of the running test."""
    _isolate(request.config, request.config.stash.get(_ISOLATED_FOR, set()))


def pytest_unconfigure(config: pytest.Config) -> None:
    """Tell the guard that no test follows."""
    if _ISOLATION in config.stash:
        _isolate(config, set())
        config.stash[_ISOLATION].guard.end_tests()


def note_use(config: pytest.Config, fixture: str) -> None:
    """Isolate the running test, because it uses this fixture."""
    fixtures = config.stash.setdefault(_ISOLATED_FOR, set())
    fixtures.add(fixture)
    _isolate(config, fixtures)


def hide_kubeconfig(config: pytest.Config, monkeypatch: pytest.MonkeyPatch) -> None:
    """Replace the user's $KUBECONFIG by that of the session's cluster, or by one without a server."""
    if _must_hide_kubeconfig(config):
        placeholder = config.stash.get(_PLACEHOLDERS, {}).get("KUBECONFIG", os.devnull)
        monkeypatch.setenv("KUBECONFIG", config.stash.get(KUBECONFIG, placeholder))


def update_official_clients(patch: pytest.MonkeyPatch) -> None:
    """Give them the present $KUBECONFIG, which they read only when they are imported."""
    for client in ("kubernetes", "kubernetes_asyncio"):
        if module := sys.modules.get(f"{client}.config.kube_config"):
            patch.setattr(module, "KUBE_CONFIG_DEFAULT_LOCATION", os.environ["KUBECONFIG"])


def take_refusals(config: pytest.Config) -> list[str]:
    """Return the messages about the connections that were refused since the last call."""
    return config.stash[_ISOLATION].take_refusals() if _ISOLATION in config.stash else []


def _may_isolate_run(config: pytest.Config) -> bool:
    """Whether the user has left the isolation on."""
    is_off = early_flag(config, "minik8s_no_isolate") or "*" in config.getini("minik8s_allow_servers")
    return early_flag(config, "minik8s_isolate") or not is_off


def _isolate_run(config: pytest.Config) -> None:
    """Take the user's clusters out of the environment for the rest of the run, and turn the guard on for all tests."""
    if _PLACEHOLDERS in config.stash or not _may_isolate_run(config):
        return

    config.stash.setdefault(_ENVIRONMENTS, []).append(dict(os.environ))
    try:
        config.stash[_REMOVED], config.stash[_PLACEHOLDERS] = isolate_environment(
            config.getini("minik8s_allow_servers")
        )
    except OSError as error:
        pytest.exit(f"minik8s cannot isolate the tests: {error}", pytest.ExitCode.USAGE_ERROR)
    update_official_clients(pytest.MonkeyPatch())  # They may have been imported already.
    if sys.platform == "linux" and "*" not in config.getini("minik8s_allow_servers"):
        config.stash[_IMPORT_ISOLATION] = imports = _new_isolation(config)
        config.add_cleanup(imports.guard.close)
        imports.switch_to({_WHOLE_RUN})


def _our_fixtures(item: pytest.Item) -> set[str]:
    """Return those of our fixtures that a test uses, and that need isolation."""
    fixtures = set()
    definitions = getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {})
    for name in ("minik8s", "minik8s_store"):
        # The last definition is the one in effect. It uses the one that it overrides if it has that as an argument.
        for definition in reversed(definitions.get(name, ())):
            if definition.func.__module__.rpartition(".")[0] == __package__:
                fixtures.add(name)
            if name not in definition.argnames:  # A project may have a fixture of its own with this name.
                break
    return fixtures


def _must_hide_kubeconfig(config: pytest.Config) -> bool:
    """Whether $KUBECONFIG is as the user has it, and not as a fixture has set it."""
    user_values = [environment.get("KUBECONFIG") for environment in config.stash.get(_ENVIRONMENTS, [])]
    is_hidden = _PLACEHOLDERS in config.stash or not config.getini("minik8s_allow_servers")
    return is_hidden and os.environ.get("KUBECONFIG") in user_values


def _isolate(config: pytest.Config, fixtures: set[str]) -> None:
    """Set the isolation that a test with these fixtures needs."""
    if _PLACEHOLDERS in config.stash:
        fixtures = fixtures | {_WHOLE_RUN}
    if _ISOLATION not in config.stash:
        if not fixtures or sys.platform != "linux" or "*" in config.getini("minik8s_allow_servers"):
            return
        config.stash[_ISOLATION] = _new_isolation(config)
    config.stash[_ISOLATION].switch_to(fixtures)


def _new_isolation(config: pytest.Config) -> Isolation:
    worker = getattr(config, "workerinput", {})
    name = early_flag(config, "minik8s_use") or (early_flag(config, "minik8s_keep") and kept_name(config))
    directory = default_data_directory() / name if name else worker.get(SHARED_DIRECTORY)
    try:
        cluster = load_cluster(Path(directory)) if directory else None
    except ClusterError:  # The fixture reports it.
        cluster = None
    isolation = Isolation(config.stash.get(_ENVIRONMENTS, []), config.getini("minik8s_allow_servers"), cluster)
    isolation.keep_variables(config.stash.get(_PLACEHOLDERS, {}))
    return isolation
