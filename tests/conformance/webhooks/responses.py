"""Generates responses of admission webhooks, right and wrong ones, and observes what an API server makes of them."""

import base64
import itertools
import json
import random
from typing import NamedTuple

from aiohttp import web

from tests.conformance.webhooks.registration import register
from tests.control.apiserver.serving import MAPS

_ABSENT = object()
_UID = "UID-OF-THE-REQUEST"
_ADD = {"op": "add", "path": "/data/b", "value": "2"}
_PATCHES = [
    *([_ADD], [], None, {}, _ADD, [None], [1], [{}], "text"),
    *([_ADD | {"value": value}] for value in (None, 1, "é?>~" * 20)),
    *([_ADD | {"op": op}] for op in ("replace", "remove", "test", "Add")),
    *([_ADD | {"path": path}] for path in ("/metadata/annotations/a", "/unknown", "/metadata/namespace", "data/b")),
]
_ENCODINGS = [
    *[lambda raw: base64.b64encode(raw).decode()] * 4,
    lambda raw: base64.encodebytes(raw).decode(),
    lambda raw: base64.urlsafe_b64encode(raw).decode(),
    lambda raw: base64.b64encode(raw).decode().rstrip("="),
    lambda raw: str(base64.b64encode(raw)),
    list,
    bytes.decode,
    json.loads,
]
_ODD_STATUS = {
    "code": [0, 200, 403, 409, 422, 500, "200", 403.0, None, True, 2**31],
    "message": ["no", "", None, 1, ["no"]],
    "reason": ["Forbidden", "just so", None, 1],
    "status": ["Success", "Failure", None, 200],
    "metadata": [{}, None, ""],
    "details": [{}, None, "none", {"causes": None}, {"causes": [{"field": "a"}, None]}, {"causes": ["a"]}],
}
_ODD_RESPONSE = {
    "uid": [_ABSENT, None, "other", 1],
    "allowed": [_ABSENT, None, "true", 1],
    "Allowed": [True, False],
    "status": [None, "Success", [], 200],
    "result": [{"message": "ignored"}],
    "patch": [_ABSENT, None, "", [], [256], 1],
    "patchType": [_ABSENT, None, "", "JSONPatch", "jsonpatch", 1],
    "warnings": [None, [], ["a", "b", "a"], ["a", None, ""], ["two\nlines"], ["\ud800"], "a", [1]],
    "auditAnnotations": [None, {"a": "b"}, {"a": None}, {"a": 1}, []],
}
_ODD_REVIEW = {
    "apiVersion": [_ABSENT, None, "admission.k8s.io/v1", "admission.k8s.io/v1beta1", "v1", 1],
    "kind": [_ABSENT, None, "AdmissionResponse"],
    "request": [None, {"uid": _UID, "object": {}}, "text"],
    "response": [_ABSENT, None, {}, []],
}


class Webhook(NamedTuple):
    phase: str
    version: str
    failure_policy: str

    @property
    def name(self):
        return "-".join(self).lower()


class ResponseCase(NamedTuple):
    webhook: Webhook
    body: str
    content_type: str
    code: int


def generate(seed):
    """Returns a right response in which a few fields have unusual values."""
    rng = random.Random(seed)

    def mostly(usual, *others):
        return rng.choice(others) if rng.random() < 0.25 else usual

    def disturbed(document, odd_values, chance):
        changes = {name: rng.choice(values) for name, values in odd_values.items() if rng.random() < chance}
        return {name: value for name, value in (document | changes).items() if value is not _ABSENT}

    webhook = Webhook(mostly("mutating", "validating"), mostly("v1", "v1beta1"), mostly("Fail", "Ignore"))
    response = {"uid": _UID, "allowed": mostly(True, False)}
    if rng.random() < 0.5:
        patch = rng.choice([[_ADD], rng.choice(_PATCHES)])
        encode = rng.choice(_ENCODINGS)
        response |= {"patchType": "JSONPatch", "patch": encode(json.dumps(patch).encode())}
    if rng.random() < 0.4:
        response["status"] = disturbed({}, _ODD_STATUS, 0.25)
    response = disturbed(response, _ODD_RESPONSE, 0.07)
    review = {"apiVersion": f"admission.k8s.io/{webhook.version}", "kind": "AdmissionReview", "response": response}
    body = json.dumps(disturbed(review, _ODD_REVIEW, 0.04))
    content_type = mostly("application/json", "text/plain", "text/html")
    return ResponseCase(webhook, body, content_type, mostly(200, 200, 201, 202, 207, 400))


async def observe_responses(session, server, seeds):
    """Returns, for the response of each seed, what the client gets that creates a ConfigMap."""

    async def respond(request):
        case = generate(int(request["name"]))
        text = case.body.replace(_UID, request["uid"])
        return web.Response(text=text, content_type=case.content_type, status=case.code)

    for settings in itertools.product(("mutating", "validating"), ("v1", "v1beta1"), ("Fail", "Ignore")):
        webhook = Webhook(*settings)
        await register(
            session,
            server,
            webhook.phase,
            webhook.name,
            admissionReviewVersions=[webhook.version],
            failurePolicy=webhook.failure_policy,
            objectSelector={"matchLabels": {"webhook": webhook.name}},
        )
        server.handlers[f"/{webhook.name}"] = respond
    return [await _observe(session, seed) for seed in seeds]


async def _observe(session, seed):
    metadata = {"name": str(seed), "labels": {"webhook": generate(seed).webhook.name}}
    response = await session.post(f"{MAPS}?dryRun=All", json={"metadata": metadata, "data": {"a": "1"}})
    document = await response.json()
    if response.ok:
        result = json.dumps(document["data"], sort_keys=True)
    elif "failed calling webhook" in document["message"]:
        result = "failed call"
    else:
        result = document.get("reason", "") + document["message"].partition("denied the request")[2]
    return " ".join([str(response.status), result, *response.headers.getall("Warning", ())])
