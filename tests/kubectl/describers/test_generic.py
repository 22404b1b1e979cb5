"""Names of fields, as people write them."""

import pytest

from minik8s.kubectl.describers.generic import field_title


@pytest.mark.parametrize(
    ("name", "shown"),
    [("apiVersion", "API Version"), ("uid", "UID"), ("cronSpec", "Cron Spec"), ("openAPIV3Schema", "openAPIV3Schema")],
)
def test_field_names_are_shown_as_words(name: str, shown: str):
    assert field_title(name) == shown
