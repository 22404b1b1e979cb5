"""MutatingWebhookConfigurations: what they have beyond validating ones."""

import pytest

from tests.control.apiserver.resources.kinds import NAME, validation_errors, webhook
from tests.control.apiserver.seeds import WEBHOOK


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        ({"metadata": NAME, "webhooks": [WEBHOOK, WEBHOOK]}, ['webhooks[1].name: Duplicate value: "a.b.c"']),
        (
            webhook(reinvocationPolicy="Often"),
            ['webhooks[0].reinvocationPolicy: Unsupported value: "Often": supported values: "IfNeeded", "Never"'],
        ),
    ],
)
def test_validation_errors_match_upstream(document, expected):
    assert validation_errors("MutatingWebhookConfiguration", document) == expected
