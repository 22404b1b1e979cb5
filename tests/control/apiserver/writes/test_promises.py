"""What holds for every write: of each kind, by each verb and subresource, in each state of the object."""

from typing import NamedTuple

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import APPLY_PATCH, JSON
from minik8s.control.apiserver.version_conversion import stored_version
from tests.control.apiserver.writes.every_write import (
    HELD,
    MISSING,
    PLAIN,
    RELEASED,
    TERMINATING,
    WARNING,
    Result,
    Write,
    merged,
    observed_server,
)
from tests.sim.store.virtual_loop import run


class Trial(NamedTuple):
    """A write that was sent as a dry run, then refused by admission, and then sent as it is."""

    write: Write
    dry: Result
    refused: Result
    real: Result
    before: dict | None  # in the store
    after: dict | None
    read: dict | None  # by a GET afterwards
    shared: list[str]  # the places of the admitted object whose value is also in another place


def refuse(document):
    raise StatusError("Forbidden", "refused by the test")


def shared_places(value, seen, path=""):
    if id(value) in seen:
        return [path]
    seen.add(id(value))
    places = []
    for name, item in value.items() if isinstance(value, dict) else enumerate(value):
        if isinstance(item, dict | list) and name != "managedFields":  # Sets of fields are never changed in place.
            places += shared_places(item, seen, f"{path}.{name}")
    return places


async def try_write(server, write, current):
    before = server.stored(write)
    documents = []
    dry = await server.send(write.request(current, dryRun="All"), validate=documents.append)
    refused = await server.send(write.request(current), validate=refuse)
    real = await server.send(write.request(current), validate=documents.append)
    # Two requests share nothing either, as they would with a default that is a constant.
    return Trial(
        write,
        dry,
        refused,
        real,
        before,
        server.stored(write),
        await server.get(write),
        shared_places(documents, set()),
    )


@pytest.fixture(scope="module")
def trials():
    async def try_all():
        async with observed_server() as server:
            different = [resource.of for resource in server.different_kinds()]

            def is_tried(write):
                """The format of a body matters only until it is decoded, so not all kinds get each in each state."""
                is_usual = write.content_type == JSON or (write.content_type == APPLY_PATCH and not write.subresource)
                is_usual &= write.has_effect and not (write.state == TERMINATING and write.verb == "patch")
                return is_usual or write.resource.of in different

            return [await try_write(server, *case) async for case in server.each_write(server.kinds(), where=is_tried)]

    return run(try_all())


@pytest.fixture
def stored(trials):
    """The trials that have stored an object."""
    return [trial for trial in trials if trial.write.has_effect and trial.after]


def test_a_write_succeeds_exactly_if_the_state_of_the_object_allows_it(trials):
    for write, _, _, real, *_ in trials:
        if write.is_accepted:
            code = 201 if write.verb == "create" or (write.state == MISSING and write.can_create) else 200
        else:
            code = 404 if write.state == MISSING else 409
        assert (real.code, bool(real.changes)) == (code, write.has_effect), (write, real.document.get("message"))


def test_no_dry_run_changes_the_store(trials):
    assert [trial.write for trial in trials if trial.dry.changes] == []


def test_no_write_that_admission_refuses_changes_the_store(trials):
    for write, _, refused, *_ in trials:
        assert not refused.changes, write
        assert refused.code == 403 or not write.has_effect, write


def test_a_dry_run_gets_the_response_of_the_real_write(trials):
    for write, dry, _, real, *_ in trials:
        by_chance = {"metadata": {"resourceVersion": None, "uid": None}}
        if write.subresource == "token":
            by_chance["status"] = None
        if (write.resource.kind, write.state) == ("Service", MISSING):
            by_chance["spec"] = dict.fromkeys(["clusterIP", "clusterIPs", "ports"])
        assert (dry.code, dry.warnings) == (real.code, real.warnings), write
        assert merged(dry.document, by_chance) == merged(real.document, by_chance), write


def test_admission_sees_each_write_once_with_its_operation_and_the_old_object(trials):
    for write, dry, _, real, before, *_ in trials:
        if not write.is_accepted or (write.deletes and not before):
            continue
        operation = "UPDATE" if write.updates else "DELETE" if write.verb.startswith("delete") else "CREATE"
        old_metadata = None if operation == "CREATE" else before["metadata"]
        for result in (dry, real):
            assert [step for step, _ in result.admissions] == ["mutate", "validate"], write
            for _, seen in result.admissions:
                assert (seen.operation, seen.subresource, seen.name) == (operation, write.subresource, write.name), (
                    write
                )
                is_marked = result is dry and write.subresource != "eviction"  # Its dryRun is only in its body.
                assert (seen.dry_run, seen.old and seen.old["metadata"]) == (is_marked, old_metadata), write
                assert bool(seen.delete_options) is (operation == "DELETE"), write


def test_the_warnings_of_admission_reach_the_client_whatever_the_outcome(trials):
    for write, *results in (trial[:4] for trial in trials):
        for result in results:
            assert result.warnings.count(WARNING) == bool(result.admissions), (write, result.code)
            if write.resource.orphan_warning and write.deletes and result.admissions and result.code == 200:
                assert write.resource.orphan_warning in result.warnings, write


def test_the_response_is_the_object_that_a_read_returns(stored):
    for trial in stored:
        write = trial.write
        if write.subresource not in ("scale", "binding", "eviction") and write.verb != "deletecollection":
            assert trial.real.document == trial.read, write
            assert trial.read["apiVersion"] == write.resource.api_version, write


def test_objects_are_stored_in_the_storage_version(stored):
    for trial in stored:
        resource = trial.write.resource
        version = "a.b/v1" if resource.custom else stored_version(resource).api_version
        assert trial.after["apiVersion"] == version, trial.write


def test_a_write_is_one_revision_which_the_audit_log_names(trials):
    for write, dry, _, real, *_ in trials:
        revisions = {str(change.mod_revision) for change in real.changes}
        if write.subresource != "eviction":  # It first gives the pod a condition.
            assert real.annotations.get("minik8s/revisions", "").split() == list(revisions), write
        assert "minik8s/revisions" not in dry.annotations, write


def test_only_events_have_a_lease_however_they_are_written(trials):
    for write, _, _, real, *_ in trials:
        for change in real.changes:
            # As upstream, an Event that a deletion marks waits for its finalizers.
            expires = write.resource.kind == "Event" and bool(change.version) and not write.deletes
            assert bool(change.lease) is expires, write


def test_an_object_is_removed_exactly_when_it_is_deleted_and_nothing_holds_it(trials):
    for write, _, _, _, before, after, *_ in trials:
        if not before:
            continue
        is_deleted = write.deletes or write.state not in (PLAIN, HELD)
        if after:
            assert ("deletionTimestamp" in after["metadata"]) is is_deleted, write
            is_held = after["metadata"].get("finalizers") or after.get("spec", {}).get("finalizers")
            assert is_held or not is_deleted, write
        else:
            assert is_deleted and write.state in (PLAIN, RELEASED) and write.resource.kind != "Namespace", write


def test_the_generation_counts_changes_of_the_spec_and_the_start_of_a_deletion(stored):
    for write, _, _, _, before, after, *_ in stored:
        generation = None
        if stored_version(write.resource).has_generation:
            counts = write.deletes or write.subresource in ("scale", "resize", "ephemeralcontainers")
            counts |= write.resource.kind == "Deployment" and not write.subresource  # Its annotations count, too.
            generation = before["metadata"]["generation"] + counts if before else 1
        assert after["metadata"].get("generation") == generation, write


def test_the_writer_owns_what_it_has_changed(stored):
    for write, _, _, _, _, after, *_ in stored:
        if (
            write.state != RELEASED
            and (write.updates or write.can_create)
            and write.subresource not in ("finalize", "scale")
        ):
            operation = "Apply" if write.content_type == APPLY_PATCH else "Update"
            entries = after["metadata"]["managedFields"]
            owners = [(entry["manager"], entry["operation"], entry.get("subresource", "")) for entry in entries]
            assert ("test", operation, write.subresource) in owners, write


def test_fields_of_a_written_object_share_no_mutable_value(trials):
    for trial in trials:
        # As upstream, a Job's default labels are the map of its template. Webhooks and policies patch a copy.
        is_job = trial.write.resource.kind == "Job"
        assert [place for place in trial.shared if not (is_job and place.endswith(".labels"))] == [], trial.write
