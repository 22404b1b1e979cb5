"""A StorageVersionMigration writes objects again, and then takes old versions out of their definition."""

import msgspec
import pytest

from minik8s.api.apiextensions_v1 import CUSTOMRESOURCEDEFINITIONS
from minik8s.api.conditions import conditions_of, find_condition
from minik8s.api.documents import Document
from minik8s.api.errors import StatusError, unknown_path
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import document_of
from minik8s.api.request import Request
from minik8s.api.storagemigration_v1 import STORAGEVERSIONMIGRATIONS
from minik8s.client.client import Client
from minik8s.client.unstructured import PartialObject
from minik8s.control.controllers.storage_migration.migrator import StorageVersionMigrator
from tests.sim.control.steered import in_virtual_time, settle, steered_controllers

NAME = "carts.shop.example"
CARTS = Kind(PartialObject, "shop.example", "v1", "carts", name="Cart")


def versions(stored: str) -> Document:
    schema = {"openAPIV3Schema": {"type": "object"}}
    return {
        "versions": [
            {"name": name, "served": True, "storage": name == stored, "schema": schema} for name in ("v1", "v2")
        ]
    }


async def store_cart_in_old_version(client: Client) -> PartialObject:
    spec = {"group": CARTS.group, "scope": "Namespaced", "names": {"plural": "carts", "kind": "Cart"}} | versions("v1")
    await client.create(CUSTOMRESOURCEDEFINITIONS, {"metadata": {"name": NAME}, "spec": spec})
    await settle(2)
    cart = await client.create(CARTS, {"metadata": {"name": "a"}}, namespace="default")
    await client.patch(CUSTOMRESOURCEDEFINITIONS, NAME, {"spec": versions("v2")})
    return cart


async def migrate(client: Client, plural: str = "carts") -> None:
    spec = {"resource": {"group": CARTS.group, "resource": plural}}
    await client.create(STORAGEVERSIONMIGRATIONS, {"metadata": {"name": "m"}, "spec": spec})


async def true_conditions(client: Client) -> list[str]:
    migration = await client.get(STORAGEVERSIONMIGRATIONS, "m")
    return [condition.type for condition in conditions_of(migration) if condition.status == "True"]


async def stored_versions(client: Client) -> object:
    return document_of((await client.get(CUSTOMRESOURCEDEFINITIONS, NAME)).status)["storedVersions"]


@in_virtual_time
async def test_objects_are_written_in_the_storage_version_which_then_is_the_only_stored_one() -> None:
    async with steered_controllers(StorageVersionMigrator) as (client, _):
        before = await store_cart_in_old_version(client)
        await migrate(client)
        await settle(10)
        assert await true_conditions(client) == ["Succeeded"]
        assert await stored_versions(client) == ["v2"]
        after = await client.get(CARTS, "a", namespace="default")
        assert after.metadata.resourceVersion != before.metadata.resourceVersion
        assert (
            msgspec.structs.replace(after.metadata, resourceVersion=before.metadata.resourceVersion) == before.metadata
        )


@in_virtual_time
async def test_old_version_stays_stored_if_the_definition_changes_during_the_migration() -> None:
    async with steered_controllers(StorageVersionMigrator) as (client, _):
        await store_cart_in_old_version(client)
        await migrate(client)
        await settle(1)
        assert await true_conditions(client) == ["Running"]
        await client.patch(CUSTOMRESOURCEDEFINITIONS, NAME, {"spec": versions("v1")})
        await settle(10)
        assert await stored_versions(client) == ["v1", "v2"]
        migrating = find_condition(await client.get(CUSTOMRESOURCEDEFINITIONS, NAME), "StorageMigrating")
        assert migrating and "generation mismatch" in (migrating.message or "")


@in_virtual_time
async def test_migration_of_an_unknown_resource_fails_after_a_minute() -> None:
    async with steered_controllers(StorageVersionMigrator) as (client, _):
        await migrate(client, "nothings")
        await settle(50)
        assert await true_conditions(client) == []
        await settle(20)
        assert await true_conditions(client) == ["Failed"]


@pytest.mark.parametrize(
    ("error", "result", "stored"),
    [
        (StatusError("TooManyRequests", "later"), "Succeeded", ["v2"]),
        (StatusError("InternalError", "the webhook is down"), "Succeeded", ["v2"]),
        (StatusError("Forbidden", "a policy denies it"), "Failed", ["v1", "v2"]),
        (unknown_path(), "Failed", ["v1", "v2"]),
    ],
    ids=["throttled", "broken", "denied", "not served"],
)
@in_virtual_time
async def test_write_that_fails_is_repeated_or_keeps_the_old_version_stored(
    error: StatusError, result: str, stored: list[str]
) -> None:
    errors = [error]

    async def fail_once(request: Request) -> None:
        if (request.verb, request.resource) == ("patch", "carts") and errors:
            raise errors.pop()

    async with steered_controllers(StorageVersionMigrator) as (client, transport):
        await store_cart_in_old_version(client)
        transport.before = fail_once
        await migrate(client)
        await settle(20)
        assert (await true_conditions(client), await stored_versions(client)) == ([result], stored)


@in_virtual_time
async def test_object_with_the_very_revision_of_the_migration_is_written_too() -> None:
    async with steered_controllers(StorageVersionMigrator) as (client, _):
        revision = (await store_cart_in_old_version(client)).metadata.resourceVersion
        await migrate(client)
        await client.patch(
            STORAGEVERSIONMIGRATIONS, "m", {"status": {"resourceVersion": revision}}, subresource="status"
        )
        await settle(10)
        assert (await client.get(CARTS, "a", namespace="default")).metadata.resourceVersion != revision
