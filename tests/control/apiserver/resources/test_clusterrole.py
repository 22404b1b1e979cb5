"""ClusterRoles: rules for URLs, and roles that are put together from others."""

import pytest

from tests.control.apiserver.resources.kinds import META, NAME, places, validation_errors


def test_validation_errors_match_upstream():
    assert (
        validation_errors("ClusterRole", {"metadata": NAME, "rules": [{"verbs": ["get"], "nonResourceURLs": ["/x"]}]})
        == []
    )


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (META | {"aggregationRule": {}}, ["aggregationRule.clusterRoleSelectors"]),
        (
            META | {"aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"a b": "c"}}]}},
            ["aggregationRule.clusterRoleSelectors[0].matchLabels", "aggregationRule.clusterRoleSelectors[0]"],
        ),
    ],
)
def test_invalid_fields_are_rejected(document, expected):
    assert places(validation_errors("ClusterRole", document)) == expected
