"""Generated cases give the answers that `compare` has recorded from Kubernetes 1.37.3."""

import json
from typing import Any

import pytest

from minik8s.api.documents import Document
from minik8s.api.errors import StatusError
from minik8s.api.patches.strategic_merge import PatchError
from minik8s.control.apiserver.bodies.patch import apply_merge_patch
from minik8s.kubectl.apply_patch import merge_patch, strategic_patch
from minik8s.kubectl.write_requests import LAST_APPLIED, with_last_applied
from tests.conformance.kubectl_cases import templates
from tests.conformance.kubectl_cases.compare import RECORDINGS, refusal, shortened
from tests.conformance.kubectl_cases.merges import (
    MergeCase,
    apply_case,
    is_unpredictable,
    merge_schema,
    merged_fields,
    patch_case,
    write,
)
from tests.control.apiserver.harness import local_api, scenario

PARTS = 10
KNOWN_DIFFERENCES = {262: "null;"}  # kubectl fails for `{range .null}{range @}`.


def recorded(subject: str, part: int) -> dict[int, str]:
    answers = json.loads((RECORDINGS / f"{subject}.json").read_text())
    return {int(seed): answer for seed, answer in answers.items() if int(seed) % PARTS == part}


@pytest.mark.parametrize("part", range(PARTS))
@scenario
async def test_strategic_merge_patches_give_the_results_of_kube_apiserver(part: int):
    expected = recorded("patch", part)
    async with local_api() as api:
        assert {seed: shortened(await patched(api, patch_case(seed))) for seed in expected} == expected


@pytest.mark.parametrize("part", range(PARTS))
@scenario
async def test_applies_give_the_results_of_kubectl(part: int):
    expected = recorded("apply", part)
    async with local_api() as api:
        for seed, answer in expected.items():
            result = shortened(await applied(api, apply_case(seed)))
            if answer != "unchanged" and is_unpredictable(apply_case(seed)):
                assert result != "refused" or answer == "refused", seed
            else:
                assert result == answer, seed


@pytest.mark.parametrize("part", range(PARTS))
def test_templates_print_what_kubectl_prints(part: int):
    for seed, expected in recorded("template", part).items():
        assert templates.our_output(seed) == KNOWN_DIFFERENCES.get(seed, expected), templates.template_flags(seed)


async def patched(api: Any, case: MergeCase) -> Document | str:
    await write(api, case.live)
    try:
        return merged_fields(await write(api, case.live, case.change))
    except StatusError as error:
        return refusal(error.code)


async def applied(api: Any, case: MergeCase) -> Document | str:
    original = json.loads(case.live["metadata"]["annotations"][LAST_APPLIED])
    modified = with_last_applied(case.change)
    if modified["kind"] == "Widget":
        if case.live["metadata"].get("finalizers") == []:
            del case.live["metadata"]["finalizers"]  # A server does not store the empty list.
        patch = merge_patch(original, modified, case.live)
        return merged_fields(apply_merge_patch(case.live, patch)) if patch else "unchanged"
    current = await write(api, case.live)
    try:
        patch = strategic_patch(original, modified, current, merge_schema(current["apiVersion"], current["kind"]))
        return merged_fields(await write(api, current, patch, fieldValidation="Strict")) if patch else "unchanged"
    except StatusError, PatchError:
        return "refused"
