"""Sends the generated cases to an API server. As a program, it records the verdicts of the kube-apiserver in DIR.

python -m tests.conformance.schemas.verdicts DIR
"""

import asyncio
import json
import sys
import tempfile
import zlib
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import aiohttp

from tests.bench import reference
from tests.conformance.schemas.cases import PLACES, SchemaCase, cases_at
from tests.helpers.waiting import until

RECORDED = Path(__file__).with_name("verdicts.json")
_DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
Exchange = tuple[str, Any, int, Any]  # method, request, status, response


async def try_case(session: aiohttp.ClientSession, case: SchemaCase) -> list[Exchange]:
    """Creates the definition. Then tries each object as a new one, and as an update of the first valid one."""
    group, exchanges = f"g{zlib.crc32(case.name.encode())}.example.com", []
    things = f"/apis/{group}/v1/things"

    async def send(method: str, path: str, document: Any = None) -> tuple[int, Any]:
        async with session.request(method, path, json=document) as response:
            return response.status, await response.json() if response.status != 404 else None

    async def judge(method: str, path: str, document: Any) -> bool:
        status, response = await send(method, path, document)
        exchanges.append((method, document, status, response))
        return status < 300

    async def is_served() -> bool:
        return (await send("GET", things))[0] == 200

    if not await judge("POST", _DEFINITIONS, _definition(group, case)):
        return exchanges
    await until(is_served)
    documents = [_thing(group, content, {"name": "abc"}) for content in case.contents]
    valid = [each for each in documents if await judge("POST", f"{things}?dryRun=All", each)]
    if valid:
        metadata = (await send("POST", things, valid[0]))[1]["metadata"]
        path = f"{things}/{metadata['name']}{'/status' * case.has_status}?dryRun=All"
        identity = {name: metadata[name] for name in ("name", "resourceVersion")}
        for content in case.contents:
            await judge("PUT", path, _thing(group, content, identity))
    await send("DELETE", f"{_DEFINITIONS}/things.{group}")
    return exchanges


def verdict(exchange: Exchange) -> str:
    """Returns the status; for an accepted object, a checksum of its fields after pruning and defaulting."""
    _, request, status, response = exchange
    if status >= 300 or request["kind"] == "CustomResourceDefinition":
        return str(status)
    content = json.loads(json.dumps(response | {"metadata": None}), parse_int=float)
    return f"={zlib.crc32(json.dumps(content, sort_keys=True).encode()) % 4096:03x}"


def _definition(group: str, case: SchemaCase) -> dict[str, Any]:
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": case.schema}}
    if case.has_status:
        version["subresources"] = {"status": {}}
    names = {"plural": "things", "kind": "Thing"}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"things.{group}"},
        "spec": {"group": group, "scope": "Cluster", "names": names, "versions": [version]},
    }


def _thing(group: str, content: dict[str, Any], metadata: dict[str, str]) -> dict[str, Any]:
    given = content.get("metadata", {})
    merged = metadata | given if isinstance(given, dict) else given
    return {"apiVersion": f"{group}/v1", "kind": "Thing"} | content | {"metadata": merged}


async def ask_kube_apiserver(programs: Path, cases: Iterable[SchemaCase]) -> dict[str, list[Exchange]]:
    """Returns the exchanges of the cases, by name."""
    exchanges, remaining = {}, iter(cases)

    async def work(session: aiohttp.ClientSession) -> None:
        for case in remaining:
            exchanges[case.name] = await try_case(session, case)

    with tempfile.TemporaryDirectory() as home, reference.apiserver(programs, Path(home), is_synced=False) as (url, _):
        reference.wait_until_started(url)
        headers, connector = {"Authorization": f"Bearer {reference.TOKEN}"}, aiohttp.TCPConnector(ssl=reference.tls())
        async with aiohttp.ClientSession(url, headers=headers, connector=connector) as session:
            await asyncio.gather(*(work(session) for _ in range(48)))  # It delays creations for a new definition.
    return exchanges


def record(exchanges: dict[str, list[Exchange]]) -> None:
    verdicts = {name: " ".join(map(verdict, each)) for name, each in exchanges.items()}
    RECORDED.write_text(json.dumps(verdicts, indent=0, sort_keys=True) + "\n")


def is_known_difference(case, exchange, expected):
    _, request, status, _ = exchange
    has_rule = "transition rule" in case.name or "optionalOldSelf" in case.name
    return has_rule and status < 300 and expected == "422" and "4.0" in json.dumps(request)  # Upstream's rules fail.


if __name__ == "__main__":
    record(asyncio.run(ask_kube_apiserver(Path(sys.argv[1]), (case for place in PLACES for case in cases_at(place)))))
