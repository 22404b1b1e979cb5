"""Clients that write, read and watch a few ConfigMaps, and compare each response with the record of the store."""

import asyncio
import json

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.request.users import ADMIN
from tests.sim.control.servers import UNAVAILABLE, UNKNOWN, ServerPair, named, request
from tests.sim.control.store_record import Document, RecordedChange

MAPS = "configmaps/default"
NAMES = "abcd"
SELECTORS = ("", "color=red")


async def write(pair: ServerPair) -> None:
    """An acknowledged write happens once, on the state that it names. A refused one never happens."""
    rng, record, codes = pair.rng, pair.record, {}
    while await pair.goes_on(0.4):
        name, value, since = rng.choice(NAMES), str(rng.random()), await record.newest()
        known, body = record.objects_at(MAPS, since).get(name), named(name, data={"value": value})
        verb = rng.choice(("create", "patch", "update", "delete") if known else ("create", "create", "patch"))
        if verb == "update":
            body["metadata"] = known["metadata"]
        elif verb == "delete":
            body = {"preconditions": {"resourceVersion": known["metadata"]["resourceVersion"]}}
        reply = await pair.call(verb, MAPS if verb == "create" else f"{MAPS}/{name}", body)
        states, codes[value] = await record.states_since(MAPS, name, since), reply.code
        pair.reached["acknowledged writes"] += reply.code < 300
        if reply.code < 300:
            changes = [each for each in record.changes[MAPS] if (each.revision, each.name) == (reply.revision, name)]
            assert changes, f"an acknowledged {verb} is not in the store"
            _, _, before, after = changes[0]
            assert after == (None if verb == "delete" else reply.document), f"the response to {verb} was not stored"
            if verb == "patch":
                assert before and _color(before) == _color(after), "a patch has undone another write"
            else:
                assert before == (None if verb == "create" else known), f"{verb} has replaced another state"
        elif reply.code == 404:
            assert None in states, f"{verb} does not find an object that exists"
        elif reply.code == 409:
            assert any(states) if verb == "create" else verb != "patch" and states[1:], f"{verb} has a false conflict"
        else:
            assert reply.code in (UNAVAILABLE, UNKNOWN), reply
    await asyncio.sleep(5)  # for transactions that are still on their way
    written = [_value(each.after) for each in record.changes[MAPS] if _value(each.after) != _value(each.before)]
    for value, code in codes.items():
        assert written.count(value) <= (code < 300 or code == UNKNOWN), f"a write with status {code} happened too often"


async def get_and_label(pair: ServerPair) -> None:
    """A get, and a patch that may change nothing, return a state that the object had during the request."""
    while await pair.goes_on(0.3):
        name, since = pair.rng.choice(NAMES), await pair.record.newest()
        patch = {"metadata": {"labels": {"color": pair.rng.choice(("red", "blue"))}}}
        verb, body = pair.rng.choice((("get", None), ("patch", patch)))
        reply = await pair.call(verb, f"{MAPS}/{name}", body)
        if reply.code not in (UNAVAILABLE, UNKNOWN):
            state = None if reply.code == 404 else reply.document
            assert state in await pair.record.states_since(MAPS, name, since), f"{verb} is stale: {reply}"


async def list_pages(pair: ServerPair) -> None:
    """A list is not older than its client may expect, and all its pages show the store at its revision."""
    rng = pair.rng
    while await pair.goes_on(0.4):
        since, match = await pair.record.newest(), rng.choice(("", "", "NotOlderThan", "Exact"))
        since -= rng.randrange(5) if match else 0
        query = {"limit": rng.randrange(3), "labelSelector": rng.choice(SELECTORS)}
        pages = [await pair.call("list", MAPS, resourceVersion=match and since, resourceVersionMatch=match, **query)]
        while pages[-1].code == 200 and (token := pages[-1].document["metadata"].get("continue")):
            assert len(pages) <= len(NAMES), "a list has too many pages"
            await asyncio.sleep(rng.uniform(0, 0.2))
            pages.append(await pair.call("list", MAPS, **query, **{"continue": token}))
        if pages[-1].code in (410, UNAVAILABLE, UNKNOWN):
            continue
        revision = int(pages[0].document["metadata"]["resourceVersion"])
        newest = await pair.record.newest()
        assert since <= revision <= (since if match == "Exact" else newest), f"a list from {since} is at {revision}"
        items = [item for page in pages for item in page.document["items"]]
        assert items == _selected(pair, query["labelSelector"], revision), f"a list is not the state at {revision}"
        pair.reached["lists"] += 1


async def watch(pair: ServerPair) -> None:
    """A watch that is resumed at either server has no gap and no repeat. A bookmark skips nothing."""
    revision = 0
    while await pair.goes_on(1.5):
        try:
            revision = await _watch_once(pair, pair.rng.choice(SELECTORS), revision)
        except StatusError as error:
            assert error.code in (410, UNAVAILABLE, UNKNOWN), error
            revision = 0


async def _watch_once(pair: ServerPair, selector: str, revision: int) -> int:
    start = {} if revision else {"sendInitialEvents": "true", "resourceVersionMatch": "NotOlderThan"}
    query = {"labelSelector": selector, "resourceVersion": revision, "allowWatchBookmarks": "true", "timeoutSeconds": 3}
    since, initial = await pair.record.newest(), []
    handler = pair.cores[pair.rng.randrange(2)].api.as_user(ADMIN)
    async for event in await handler.watch(request("watch", MAPS, **query, **start)):
        await pair.record.newest()
        document = json.loads(event.object)
        at = int(document["metadata"]["resourceVersion"])
        if revision:
            changes = [each for each in pair.record.changes[MAPS] if revision < each.revision <= at]
            due = [each for change in changes if (each := _event(change, selector))]
            got = [] if event.type == "BOOKMARK" else [(event.type, at, _value(document))]
            assert at >= revision and got == due, f"after {revision}, a watch has {event.type} at {at}, not {due}"
            pair.reached["watch events"] += len(got)
        elif event.type == "BOOKMARK":
            assert at >= since and initial == _selected(pair, selector, at), "the initial events of a watch are stale"
        else:
            initial.append(document)
            continue
        revision = at
    return revision


def _event(change: RecordedChange, selector: str) -> tuple[str, int, str | None] | None:
    if _matches(change.after, selector):
        return "MODIFIED" if _matches(change.before, selector) else "ADDED", change.revision, _value(change.after)
    return ("DELETED", change.revision, _value(change.before)) if _matches(change.before, selector) else None


def _selected(pair: ServerPair, selector: str, revision: int) -> list[Document]:
    return [each for each in pair.record.objects_at(MAPS, revision).values() if _matches(each, selector)]


def _matches(document: Document | None, selector: str) -> bool:
    return document is not None and selector in ("", f"color={_color(document)}")


def _color(document: Document) -> str:
    return document["metadata"].get("labels", {}).get("color", "")


def _value(document: Document | None) -> str | None:
    return document and document["data"]["value"]
