"""Sends the cases to a server, and reduces each response to a short text."""

import json

from minik8s.api.errors import StatusError
from tests.conformance.values import cases
from tests.control.apiserver.extensions.samples import define, definition, version

_LABELS = [{"a": "1"}, {"a": "10", "b": "web"}, {"a": "1_0", "in": "notin"}, {"a": "", "b": "", "x.io/c": "11"}]
OPEN_DEFINITION = definition(
    version(schema={"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}})
)


async def create_objects(handler) -> None:
    """Creates the objects that the cases patch and select."""
    await define(handler, OPEN_DEFINITION)
    for target in (cases.ANYTHING, cases.INTEGER, cases.INT_OR_STRING, cases.TIME, cases.BYTES, cases.TEXT):
        await handler.call(target.request("create", body=json.dumps(target.document("a")).encode()))
    for number, labels in enumerate(_LABELS):
        document = {"metadata": {"name": f"m{number}", "labels": labels}}
        await handler.call(cases.TEXT.request("create", body=json.dumps(document).encode()))


async def answer(handler, case: cases.Case) -> str:
    """Returns the status of a refusal, the names in a list, or the value that would be stored."""
    try:
        value = read_json((await handler.call(case.request)).body)
    except StatusError as error:
        return f"status {error.code}"
    if case.request.verb == "list":
        return " ".join(item["metadata"]["name"] for item in value["items"])
    for name in case.path:
        value = (value or {}).get(name)
    return json.dumps(value, sort_keys=True)


def read_json(text: str | bytes):
    """Go writes the float 1e+19 with all its zeros, which is the same number."""
    return json.loads(text, parse_int=lambda digits: int(digits) if abs(int(digits)) <= 2**63 else float(digits))
