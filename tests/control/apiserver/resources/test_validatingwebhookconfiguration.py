"""ValidatingWebhookConfigurations: names, versions and conditions of webhooks."""

import pytest

from tests.control.apiserver.resources.kinds import NAME, validation_errors, webhook


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            {"metadata": NAME, "webhooks": [{"name": "a.b", "clientConfig": {"url": "http://a"}}]},
            [
                'webhooks[0].name: Invalid value: "a.b": should be a domain with at least three segments separated '
                "by dots",
                "webhooks[0].sideEffects: Required value: must specify one of None, NoneOnDryRun",
                "webhooks[0].clientConfig.url: Invalid value: \"http\": 'https' is the only allowed URL scheme; "
                "desired format: https://host[/path]",
                "webhooks[0].admissionReviewVersions: Required value: must specify one of v1, v1beta1",
            ],
        ),
        (webhook(), []),
        (
            webhook(admissionReviewVersions=["v2", "v2", "V 3"]),
            [
                'webhooks[0].admissionReviewVersions[1]: Invalid value: "v2": duplicate version',
                'webhooks[0].admissionReviewVersions[2]: Invalid value: "V 3": a DNS-1035 label must '
                "consist of lower case alphanumeric characters or '-', start with an alphabetic "
                "character, and end with an alphanumeric character (e.g. 'my-name',  or 'abc-123', "
                "regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?')",
                'webhooks[0].admissionReviewVersions: Invalid value: ["v2","v2","V 3"]: must include '
                "at least one of v1, v1beta1",
            ],
        ),
        (
            webhook(condition="object.x"),
            ['webhooks[0].matchConditions[0].expression: Invalid value: "object.x": must evaluate to bool but got dyn'],
        ),
        (
            webhook(condition="params.x == 1"),
            [
                'webhooks[0].matchConditions[0].expression: Invalid value: "params.x == 1": '
                "compilation failed: ERROR: <input>:1:1: undeclared reference to 'params' (in "
                "container '')\n | params.x == 1\n | ^"
            ],
        ),
        (
            webhook(name="A.b"),
            [
                'webhooks[0].name: Invalid value: "A.b": a lowercase RFC 1123 subdomain must consist '
                "of lower case alphanumeric characters, '-' or '.', and must start and end with an "
                "alphanumeric character (e.g. 'example.com', regex used for validation is "
                "'[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
            ],
        ),
    ],
)
def test_validation_errors_match_upstream(document, expected):
    assert validation_errors("ValidatingWebhookConfiguration", document) == expected
