"""CertificateSigningRequests: what is asked for, and of whom."""

import base64

from tests.control.apiserver.resources.kinds import NAME, validation_errors

USAGES = (
    '"any", "cert sign", "client auth", "code signing", "content commitment", "crl sign", "data encipherment", '
    '"decipher only", "digital signature", "email protection", "encipher only", "ipsec end system", "ipsec tunnel", '
    '"ipsec user", "key agreement", "key encipherment", "microsoft sgc", "netscape sgc", "ocsp signing", "s/mime", '
    '"server auth", "signing", "timestamping"'
)


def test_validation_errors_match_upstream():
    assert validation_errors(
        "CertificateSigningRequest",
        {"metadata": NAME, "spec": {"request": "YQ==", "signerName": "s", "usages": ["all"]}},
    ) == [
        'spec.request: Invalid value: "YQ==": PEM block type must be CERTIFICATE REQUEST',
        f'spec.usages[0]: Unsupported value: "all": supported values: {USAGES}',
        'spec.signerName: Invalid value: "s": must be a fully qualified domain and path of the form '
        "'example.com/signer-name'",
    ]


SIGNED_WITH_SHA1 = """-----BEGIN CERTIFICATE REQUEST-----
MIHFMG4CAQAwDDEKMAgGA1UEAwwBYTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IA
BDqUq/gOZ4Dz/NLw03dZxaJ3MFdOcMj7oaIXKaYKZEp3zxId4pjbrdi0v485oaMV
u25ktYgfr++C2jCdkmxBHjugADAJBgcqhkjOPQQBA0gAMEUCIFi/CSxIgJ3b0GIZ
OgB2zWsoRcqEXBN8IXzrQkj0Zu2QAiEArHNw8kpT1/dq9qSWNOKxGnN2V1JgnZI2
GLFr7iZaBhQ=
-----END CERTIFICATE REQUEST-----
"""


def errors_of_request(pem):
    spec = {"request": base64.b64encode(pem.encode()).decode(), "signerName": "a.b/c", "usages": ["any"]}
    return validation_errors("CertificateSigningRequest", {"metadata": NAME, "spec": spec})


def test_a_request_may_be_signed_with_sha1_but_only_by_its_own_key():
    assert errors_of_request(SIGNED_WITH_SHA1) == []
    first, *lines, last = SIGNED_WITH_SHA1.splitlines()
    renamed = base64.b64decode("".join(lines)).replace(b"\x0c\x01a", b"\x0c\x01b", 1)
    (error,) = errors_of_request(f"{first}\n{base64.b64encode(renamed).decode()}\n{last}\n")
    assert error.endswith("the signature is not that of the key in the request")
