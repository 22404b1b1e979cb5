"""CertificateSigningRequests: what is asked for, and of whom."""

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
