"""Which requests a webhook is about."""

import pytest

from tests.control.apiserver.resources.kinds import validation_errors, webhook


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            webhook(
                {
                    "operations": ["*", "CREATE"],
                    "resources": ["*/*", "pods"],
                    "apiGroups": ["*", "a"],
                    "apiVersions": [""],
                }
            ),
            [
                'webhooks[0].rules[0].operations: Invalid value: ["*","CREATE"]: if \'*\' is present, '
                "must not specify other operations",
                'webhooks[0].rules[0].apiGroups: Invalid value: ["*","a"]: if \'*\' is present, must not '
                "specify other API groups",
                "webhooks[0].rules[0].apiVersions[0]: Required value",
                'webhooks[0].rules[0].resources: Invalid value: ["*/*","pods"]: if \'*/*\' is present, '
                "must not specify other resources",
            ],
        ),
        (
            webhook({"resources": ["pods/*", "pods/status", "*/scale", "a/scale", "*", "b"]}),
            [
                "webhooks[0].rules[0].resources[1]: Invalid value: \"pods/status\": if 'pods/*' is "
                "present, must not specify pods/status",
                "webhooks[0].rules[0].resources[3]: Invalid value: \"a/scale\": if '*/scale' is present, "
                "must not specify a/scale",
                "webhooks[0].rules[0].resources: Invalid value: "
                '["pods/*","pods/status","*/scale","a/scale","*","b"]: if \'*\' is present, must not '
                "specify other resources without subresources",
            ],
        ),
    ],
)
def test_webhook_rules_are_validated(document, expected):
    assert validation_errors("ValidatingWebhookConfiguration", document) == expected
