"""A user's controller over a true API, in virtual time: children, status, finalizer, and what it prints."""

import asyncio
import contextlib
import logging
import random
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any, Literal

import msgspec
import pytest
import yaml

import minik8s
from minik8s.api import errors
from minik8s.api.core_v1 import CONFIGMAPS, NAMESPACES, NODES, SECRETS, SERVICES
from minik8s.api.request import Request
from minik8s.client.client import Client
from minik8s.client.leader import LeaderElection
from minik8s.operators import Kind, ObjectMeta
from minik8s.operators.object_controller import ControllerDefinition, ObjectController
from tests.control.apiserver.extensions.samples import define
from tests.control.apiserver.harness import ADMIN, local_api, running
from tests.helpers.clocks import LoopClock
from tests.sim.control.steered import SteeredTransport, in_virtual_time, settle

CRD = Path(minik8s.__file__).parent / "examples/fix-an-operator/crd.yaml"
HERE = {"namespace": "default"}
FINALIZER = "example.com/websites-controller"


class WebsiteSpec(msgspec.Struct):
    text: str


class Website(msgspec.Struct):
    metadata: ObjectMeta
    spec: WebsiteSpec
    status: dict[str, Any] | None = None


WEBSITES = Kind(Website, "example.com", "v1", "websites")


async def publish(website, cluster):
    page = {"metadata": {"name": f"{website.metadata.name}-page"}, "data": {"text": website.spec.text}}
    await cluster.apply(CONFIGMAPS, page)
    await cluster.set_status({"phase": "Ready"})


class Scene:
    def __init__(self, api) -> None:
        self.client = Client(api.as_user(ADMIN), field_manager="test")
        self.transport = SteeredTransport(api.as_user(ADMIN))

    async def install(self, *, has_status: bool = True) -> None:
        definition = yaml.safe_load(CRD.read_text())
        if not has_status:
            del definition["spec"]["versions"][0]["subresources"]
        await define(self.client.transport, definition)

    async def add(self, name: str, text: str = "Welcome") -> None:
        await self.client.create(WEBSITES, {"metadata": {"name": name}, "spec": {"text": text}}, **HERE)

    def run(self, reconcile=publish, *, kind=WEBSITES, identity: str = "", **options):
        client = Client(self.transport, field_manager="controller")
        definition = ControllerDefinition(kind, reconcile, **{"owns": [CONFIGMAPS]} | options)
        rng = random.Random(1)
        election = LeaderElection(client, "x", identity=identity, clock=LoopClock(), rng=rng) if identity else None
        return running(ObjectController(definition, client, clock=LoopClock(), rng=rng).run(election))

    async def pages(self) -> dict[str, str]:
        pages = (await self.client.list(CONFIGMAPS, **HERE)).items
        return {page.metadata.name: page.data["text"] for page in pages}

    def refuse(self, verb: str, resource: str, error: errors.StatusError) -> None:
        async def before(request: Request) -> None:
            if (request.verb, request.resource) == (verb, resource):
                raise error

        self.transport.before = before


@contextlib.asynccontextmanager
async def scene_with(*websites: str, has_status: bool = True) -> AsyncIterator[Scene]:
    async with local_api(clock=LoopClock()) as api:
        scene = Scene(api)
        if websites:
            await scene.install(has_status=has_status)
        for name in websites:
            await scene.add(name)
        yield scene


def printed(caplog) -> list[str]:
    """Returns the lines that Python's default handler prints."""
    records = [record for record in caplog.records if record.name.startswith(("minik8s.client", "minik8s.operators"))]
    return [record.getMessage() for record in records if record.levelno >= logging.WARNING]


@in_virtual_time
async def test_child_and_status_are_written_once_and_follow_the_spec(caplog):
    async with scene_with("home") as scene, scene.run():
        await settle(60)
        assert [(write.resource, write.subresource) for write in scene.transport.writes] == [
            ("configmaps", ""),
            ("websites", "status"),
        ]
        website = await scene.client.get(WEBSITES, "home", **HERE)
        assert website.status == {"phase": "Ready"}
        (owner,) = (await scene.client.get(CONFIGMAPS, "home-page", **HERE)).metadata.ownerReferences
        assert (owner.kind, owner.uid, owner.controller) == ("Website", website.metadata.uid, True)
        await scene.client.patch(WEBSITES, "home", {"spec": {"text": "Bye"}}, **HERE)
        await settle()
        assert await scene.pages() == {"home-page": "Bye"}
    assert printed(caplog) == []


@pytest.mark.parametrize("metadata", [None, {}, {"ownerReferences": None}], ids=["deleted", "changed", "replaced"])
@in_virtual_time
async def test_child_is_repaired(metadata):
    async with scene_with("home") as scene, scene.run():
        await settle()
        if metadata is None:
            await scene.client.delete(CONFIGMAPS, "home-page", **HERE)
        else:
            await scene.client.patch(CONFIGMAPS, "home-page", {"metadata": metadata, "data": {"text": "x"}}, **HERE)
        await settle()
        page = await scene.client.get(CONFIGMAPS, "home-page", **HERE)
        assert page.data == {"text": "Welcome"}
        assert page.metadata.ownerReferences


@in_virtual_time
async def test_child_that_is_orphaned_during_a_reconcile_is_not_taken_back():
    async def reconcile(website, cluster):
        if website.status:
            await scene.client.delete(WEBSITES, "home", propagation="Orphan", **HERE)
            await scene.client.patch(CONFIGMAPS, "home-page", {"metadata": {"ownerReferences": None}}, **HERE)
        await publish(website, cluster)

    async with scene_with("home") as scene, scene.run(reconcile):
        await settle()
        assert (await scene.client.get(CONFIGMAPS, "home-page", **HERE)).metadata.ownerReferences is None


@in_virtual_time
async def test_object_of_somebody_else_is_neither_taken_over_nor_deleted(caplog):
    async def reconcile(website, cluster):
        await cluster.delete(CONFIGMAPS, "home-page")
        await publish(website, cluster)

    async with scene_with("home") as scene:
        await scene.client.create(CONFIGMAPS, {"metadata": {"name": "home-page"}, "data": {"text": "mine"}}, **HERE)
        async with scene.run(reconcile):
            await settle(120)
        assert scene.transport.writes == []
    (line,) = printed(caplog)
    assert line.endswith("the ConfigMap home-page exists, and does not belong to this Website")


@in_virtual_time
async def test_children_that_are_no_longer_wanted_can_be_found_and_deleted():
    async def reconcile(website, cluster):
        names = website.spec.text.split()
        for name in names:
            await cluster.apply(CONFIGMAPS, {"metadata": {"name": name}, "data": {"text": ""}})
        for child in await cluster.children(CONFIGMAPS):
            if child.metadata.name not in names:
                await cluster.delete(CONFIGMAPS, child.metadata.name)

    async with scene_with() as scene:
        await scene.install()
        await scene.add("one", "a b")
        await scene.add("other", "c")
        async with scene.run(reconcile):
            await settle()
        await scene.client.patch(WEBSITES, "one", {"spec": {"text": "b"}}, **HERE)
        async with scene.run(reconcile):
            await settle()
        assert [*await scene.pages()] == ["b", "c"]


@in_virtual_time
async def test_finalizer_keeps_the_object_until_finalize_has_succeeded():
    results = [OSError("busy"), 60, None]

    async def finalize(website, cluster):
        if isinstance(result := results.pop(0), OSError):
            raise result
        return result

    async with scene_with("home") as scene, scene.run(finalize=finalize):
        await settle()
        await scene.client.patch(WEBSITES, "home", {"metadata": {"finalizers": [FINALIZER, "a.io/b"]}}, **HERE)
        await settle()
        await scene.client.delete(WEBSITES, "home", **HERE)
        await settle(30)
        assert FINALIZER in (await scene.client.get(WEBSITES, "home", **HERE)).metadata.finalizers
        await settle(60)
        assert (await scene.client.get(WEBSITES, "home", **HERE)).metadata.finalizers == ["a.io/b"]
    assert results == []


@in_virtual_time
async def test_finalizer_is_added_before_the_first_reconcile():
    seen = []

    async def note(website, cluster):
        seen.append(website.metadata.finalizers)

    async with scene_with("home") as scene, scene.run(note, finalize=note):
        await settle()
    assert seen[0] == [FINALIZER]


@in_virtual_time
async def test_object_that_does_not_fit_its_class_affects_no_other(caplog):
    class Spec(msgspec.Struct):
        text: Literal["Welcome"]

    class Picky(msgspec.Struct):
        metadata: ObjectMeta
        spec: Spec

    async with scene_with("home") as scene, scene.run(kind=WEBSITES.read_as(Picky)):
        await scene.add("odd", "Bye")
        await scene.add("shop")
        await settle(120)
        assert [*await scene.pages()] == ["home-page", "shop-page"]
    (line,) = printed(caplog)
    assert "odd does not fit the class Picky" in line
    assert "$.spec.text" in line


@in_virtual_time
async def test_missing_definition_is_named_once_and_the_work_begins_when_it_is_there(caplog):
    async with scene_with() as scene, scene.run():
        await settle(120)
        (line,) = printed(caplog)
        assert "no websites in example.com/v1. Is their CustomResourceDefinition installed?" in line
        await scene.install()
        await scene.add("home")
        await settle(10)
        assert await scene.pages() == {"home-page": "Welcome"}
    assert printed(caplog)[1:] == ["the watch no longer fails (kind=Website)"]


@pytest.mark.parametrize(
    ("verb", "resource"), [("list", "configmaps"), ("patch", "configmaps"), ("get", "websites"), ("get", "leases")]
)
@in_virtual_time
async def test_missing_permission_is_logged_once_and_so_is_the_recovery(caplog, verb, resource):
    async with scene_with("home") as scene:
        scene.refuse(verb, resource, errors.forbidden(resource, "", "", f"cannot {verb}"))
        async with scene.run(identity="me"):
            await settle(120)
            (line,) = printed(caplog)
            assert line.endswith(f"{resource} is forbidden: cannot {verb}")
            scene.transport.before = None
            await settle(60)
            assert await scene.pages() == {"home-page": "Welcome"}
            assert "no longer fail" in printed(caplog)[1]


async def misspell_an_attribute(website, cluster):
    return website.spec.txt


async def return_the_status(website, cluster):
    return {"phase": "Ready"}


async def return_nan(website, cluster):
    return float("nan")


async def write_an_unknown_field(website, cluster):
    await cluster.set_status({"url": "x"})


async def apply_an_unwatched_kind(website, cluster):
    await cluster.apply(SECRETS, {"metadata": {"name": "a"}})


async def apply_an_invalid_child(website, cluster):
    await cluster.apply(SERVICES, {"metadata": {"name": "a"}})


async def apply_without_a_name(website, cluster):
    await cluster.apply(SERVICES, {"spec": {}})


class Site(msgspec.Struct):
    replicas: int


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ({"reconcile": misspell_an_attribute}, "AttributeError: 'WebsiteSpec' object has no attribute 'txt'"),
        ({"reconcile": return_the_status}, "must return None or a number of seconds, not a dict"),
        ({"reconcile": return_nan}, "must return None or a number of seconds, not nan"),
        ({"reconcile": lambda website, cluster: None}, "must be defined with `async def`"),
        ({"reconcile": write_an_unknown_field}, 'unknown field "status.url"'),
        ({"reconcile": apply_an_unwatched_kind}, "secrets are not watched: add their Kind to `owns`"),
        ({"reconcile": apply_an_invalid_child, "owns": [SERVICES]}, "spec.ports: Required value"),
        ({"reconcile": apply_without_a_name, "owns": [SERVICES]}, "the Service needs metadata.name"),
        ({"kind": WEBSITES.read_as(Site)}, "Object missing required field `replicas`"),
        ({"kind": Kind(Site, "example.com", "v1", "websites")}, 'pass name="Website"'),
        ({}, "add `subresources: {status: {}}` to the version v1"),
    ],
)
@in_virtual_time
async def test_programming_error_in_reconcile_is_logged_once_with_its_cause(caplog, options, cause):
    async with scene_with("home", has_status=bool(options)) as scene, scene.run(**options):
        await settle(120)
    (line,) = printed(caplog)
    assert cause in line


@in_virtual_time
async def test_conflict_is_retried_at_once_and_printed_only_if_it_lasts(caplog):
    async with scene_with("home") as scene, scene.run():
        scene.refuse("patch", "configmaps", errors.conflict("configmaps", "", "home-page"))
        await settle(0.2)
        assert len(scene.transport.writes) > 1
        assert printed(caplog) == []
        await settle(120)
    assert len(printed(caplog)) == 1


@in_virtual_time
async def test_only_the_leader_reconciles_and_its_successor_takes_over():
    workers = []

    def reconcile_as(identity):
        async def reconcile(website, cluster):
            workers.append(identity)

        return reconcile

    async with scene_with("home") as scene, contextlib.AsyncExitStack() as first:
        await first.enter_async_context(scene.run(reconcile_as("a"), identity="a"))
        await settle()
        async with scene.run(reconcile_as("b"), identity="b"):
            await settle(30)
            assert workers == ["a"]
            await first.aclose()
            await settle()
            assert workers == ["a", "b"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"kind": Website}, "is not a Kind"),
        ({"owns": CONFIGMAPS}, "owns must be a list"),
        ({"owns": [NODES]}, "websites cannot own nodes"),
        ({"kind": Kind(dict, "example.com", "v1", "websites")}, "must inherit from msgspec.Struct"),
        ({"workers": 0}, "at least 1"),
    ],
)
def test_arguments_that_cannot_work_are_refused(arguments, message):
    with pytest.raises(ValueError, match=message):
        ControllerDefinition(**{"kind": WEBSITES, "reconcile": publish} | arguments)


async def await_a_cancelled_task(cluster):
    task = asyncio.create_task(asyncio.Event().wait())
    task.cancel()
    await task


async def cancel_itself(cluster):
    asyncio.current_task().cancel()
    await settle()


async def raise_a_base_exception(cluster):
    raise BaseExceptionGroup("", [BaseException("stop")])


async def write_into_a_terminating_namespace(cluster):
    await cluster.client.create(CONFIGMAPS, {"metadata": {"name": "a"}}, namespace="team")


@pytest.mark.parametrize(
    ("fail", "cause"),
    [
        (await_a_cancelled_task, "CancelledError"),
        (cancel_itself, "CancelledError"),
        (raise_a_base_exception, "BaseException: stop"),
        (write_into_a_terminating_namespace, "being terminated"),
    ],
)
@in_virtual_time
async def test_cancellation_or_other_failure_of_reconcile_is_logged_and_retried(caplog, fail, cause):
    failures = [fail] * 5  # more than there are workers

    async def reconcile(website, cluster):
        if failures:
            await failures.pop()(cluster)
        await publish(website, cluster)

    async with scene_with("home") as scene:
        await scene.client.create(NAMESPACES, {"metadata": {"name": "team"}})
        await scene.client.delete(NAMESPACES, "team")
        async with scene.run(reconcile):
            await settle(120)
        assert await scene.pages() == {"home-page": "Welcome"}
    failure, end = printed(caplog)
    assert cause in failure
    assert "no longer fails" in end


@pytest.mark.parametrize("error", [None, OSError("in the clean-up")], ids=["swallowed", "replaced"])
@in_virtual_time
async def test_former_leader_stops_although_its_function_hides_the_cancellation(error):
    calls = []

    async def reconcile(website, cluster):
        calls.append(website)
        try:
            await settle(600)
        except asyncio.CancelledError:
            if len(calls) > 1:
                raise
            if error:
                raise error from None
        return 1

    async with scene_with("home") as scene, scene.run(reconcile, identity="a"):
        await settle()
        scene.refuse("patch", "leases", errors.forbidden("leases", "", "", "cannot patch"))
        await settle(60)
        assert len(calls) == 1


@pytest.mark.parametrize("identity", ["", "leader"])
@in_virtual_time
async def test_blocked_event_loop_is_named_and_the_api_server_is_not_blamed(caplog, identity):
    blocks_s = [11]

    async def reconcile(website, cluster):
        if blocks_s:
            asyncio.get_running_loop()._virtual.now_s += blocks_s.pop()

    async with scene_with("home") as scene:
        scene.transport.before = lambda request: settle(0.05)
        async with scene.run(reconcile, identity=identity):
            await settle(60)
    output = "\n".join(printed(caplog))
    assert "the event loop was blocked" in output
    assert "asyncio.to_thread" in output
    assert "did not respond" not in output


@pytest.mark.parametrize(("name", "is_kept"), [("", True), ("dns", False)])
@in_virtual_time
async def test_controller_without_finalize_removes_only_a_finalizer_of_its_given_name(caplog, name, is_kept):
    async with scene_with("home") as scene:
        async with scene.run(finalize=publish, name=name):
            await settle()
        await scene.client.delete(WEBSITES, "home", **HERE)
        async with scene.run(name=name):
            await settle(60)
        assert len((await scene.client.list(WEBSITES, **HERE)).items) == is_kept
    assert [FINALIZER in line for line in printed(caplog)] == [True] * is_kept


@pytest.mark.parametrize("lagging", ["nothing", "configmaps"])
@in_virtual_time
async def test_child_that_somebody_else_has_deleted_is_not_read_again(lagging):
    names = ["once"]
    resources = []

    async def reconcile(website, cluster):
        if names:
            await cluster.apply(CONFIGMAPS, {"metadata": {"name": names.pop()}})
        await cluster.children(CONFIGMAPS)
        return 1

    async def note(request):
        resources.append(request.resource)

    async with scene_with("home") as scene, scene.run(reconcile):
        with scene.transport.lagging(lagging):
            await settle()
            await scene.client.delete(CONFIGMAPS, "once", **HERE)
            await settle()
            scene.transport.before = note
            await settle()
    assert set(resources) == {"websites"}
