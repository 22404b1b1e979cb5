"""Selectors, values and manifests mean what they mean to kube-apiserver and kubectl 1.37.3 (`record`)."""

import json
from pathlib import Path

import pytest

from minik8s.client.blocking.errors import CommandError
from minik8s.kubectl import manifests
from tests.conformance.values import cases
from tests.conformance.values.answers import answer, create_objects
from tests.control.apiserver.harness import ADMIN, local_core, scenario

RECORDED = json.loads(Path(__file__).with_name("answers.json").read_text())


def compare(inputs: list, ours: list[str], theirs: list[str]) -> None:
    rows = zip(inputs, ours, theirs, strict=True)
    differences = [f"{sent!r}: {actual}, not {expected}" for sent, actual, expected in rows if actual != expected]
    if differences:
        pytest.fail("\n".join([f"{len(differences)} of {len(inputs)} differ", *differences]), pytrace=False)


@pytest.mark.parametrize("name", cases.REQUESTS)
@scenario
async def test_requests_get_the_answers_of_kube_apiserver(name):
    generated = cases.generate(cases.REQUESTS[name], RECORDED["seed"], len(RECORDED[name]))
    async with local_core() as core:
        handler = core.api.as_user(ADMIN)
        await create_objects(handler)
        ours = [await answer(handler, case) for case in generated]
    inputs = [(request.content_type, *request.query.values(), request.body) for request, _ in generated]
    compare(inputs, ours, RECORDED[name])


def read_manifest(text: str) -> str:
    try:
        return json.dumps(
            [document["spec"]["value"] for document in manifests.parse(text.encode(), "")], sort_keys=True
        )
    except CommandError:
        return "refused"


def test_manifests_have_the_values_that_kubectl_reads():
    texts = cases.generate(cases.manifest, RECORDED["seed"], len(RECORDED["manifest"]))
    compare(texts, [read_manifest(text) for text in texts], RECORDED["manifest"])
