"""Which kinds of other projects get a definition."""

import pytest

from minik8s.tools.install.stand_ins import missing_definitions

WAITS = "if kind is a CRD, it should be installed before calling Start"
UNKNOWN = r'"error":"no matches for kind \"Policy\" in version \"other.example/v2\""'
UNLISTED = "failed to list *v1beta1.Route: the server could not find the requested resource (get %s)"


@pytest.mark.parametrize(
    ("line", "has_ended", "names"),
    [
        (f"{WAITS} {UNKNOWN}", False, ["policies.other.example"]),
        (UNKNOWN, True, ["policies.other.example"]),
        (
            f'{WAITS} {{"kind": "Route.other.example", "error": "no matches for other.example/v1, Resource="}}',
            False,
            ["routes.other.example"],
        ),
        (UNLISTED % "routes.other.example", False, ["routes.other.example"]),
        (UNLISTED % "routes.networking.k8s.io", True, []),
        (f"the feature is off: {UNKNOWN}", False, []),
    ],
)
def test_only_a_kind_that_the_program_cannot_do_without_is_defined(
    line: str, has_ended: bool, names: list[str]
) -> None:
    assert [each["metadata"]["name"] for each in missing_definitions([line], [], has_ended=has_ended)] == names
