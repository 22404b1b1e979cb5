"""Ways to log in, as registries write them."""

import pytest

from minik8s.node.runtime.images.auth_challenges import AuthChallenge, parse


@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        ([], []),
        (["Basic"], [AuthChallenge("basic", {})]),
        (
            ['Bearer realm="https://a/token",service=b'],
            [AuthChallenge("bearer", {"realm": "https://a/token", "service": "b"})],
        ),
        (
            ['Negotiate, Basic realm="x, y"'],
            [AuthChallenge("negotiate", {}), AuthChallenge("basic", {"realm": "x, y"})],
        ),
        (["Negotiate", "Basic Realm = x"], [AuthChallenge("negotiate", {}), AuthChallenge("basic", {"realm": "x"})]),
        ([r'Basic realm="a \"b\""'], [AuthChallenge("basic", {"realm": 'a "b"'})]),
        (['Basic realm="never closed, x=y', ",,"], [AuthChallenge("basic", {})]),
    ],
)
def test_www_authenticate_challenges_are_parsed(headers: list[str], expected: list[AuthChallenge]) -> None:
    assert parse(headers) == expected
