"""Where a webhook is reached."""

import pytest

from tests.control.apiserver.resources.kinds import validation_errors, webhook


def at(**client):
    return webhook(clientConfig=client)


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            at(url="http://u@a?b=c#d"),
            [
                "webhooks[0].clientConfig.url: Invalid value: \"http\": 'https' is the only allowed URL "
                "scheme; desired format: https://host[/path]",
                'webhooks[0].clientConfig.url: Invalid value: "u": user information is not permitted in the URL',
                'webhooks[0].clientConfig.url: Invalid value: "d": fragments are not permitted in the URL',
                'webhooks[0].clientConfig.url: Invalid value: "b=c": query parameters are not permitted in the URL',
            ],
        ),
        (
            at(service={"name": "s", "port": 0, "path": "a//B"}),
            [
                "webhooks[0].clientConfig.service.name: Required value",
                "webhooks[0].clientConfig.service.port: Invalid value: 0: port is not valid: must be "
                "between 1 and 65535, inclusive",
                "webhooks[0].clientConfig.service.path: Invalid value: \"a//B\": must start with a '/'",
                'webhooks[0].clientConfig.service.path: Invalid value: "a//B": segment[0] may not be empty',
                'webhooks[0].clientConfig.service.path: Invalid value: "a//B": segment[1] may not be empty',
                'webhooks[0].clientConfig.service.path: Invalid value: "a//B": segment[2]: a lowercase '
                "RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', "
                "and must start and end with an alphanumeric character (e.g. 'example.com', regex used "
                "for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')",
            ],
        ),
        (at(), ["webhooks[0].clientConfig: Required value: exactly one of url or service is required"]),
    ],
)
def test_webhook_client_config_is_validated(document, expected):
    assert validation_errors("ValidatingWebhookConfiguration", document) == expected
