"""A certificate has one identity."""

import re
from pathlib import Path

import pytest
from cryptography import x509

import minik8s
from minik8s.kit.crypto.subject import SubjectIdentity, identity_in_certificate, identity_of


@pytest.mark.parametrize(
    ("subject", "expected"),
    [
        ("CN=ann,O=b,O=a", SubjectIdentity("ann", ("a", "b"))),
        ("CN=last,CN=first", SubjectIdentity("last")),  # RFC 4514 writes a subject backwards.
        ("CN=ann,1.3.6.1.4.1.57683.2=7", SubjectIdentity("ann", (), "7")),
        ("OU=a", SubjectIdentity()),
    ],
)
def test_last_common_name_is_the_user(subject: str, expected: SubjectIdentity) -> None:
    assert identity_of(x509.Name.from_rfc4514_string(subject)) == expected


@pytest.mark.parametrize("der", [b"", b"no certificate"])
def test_missing_or_unreadable_certificate_is_nobodys(der: bytes) -> None:
    assert identity_in_certificate(der) == SubjectIdentity()


def test_no_other_module_reads_a_subject() -> None:
    root = Path(minik8s.__file__).parent
    reading = re.compile(r"""get_attributes_for_oid|(==|\() ?"commonName"[,\]]|\["commonName"\]""")
    readers = [str(file.relative_to(root)) for file in root.rglob("*.py") if reading.search(file.read_text())]
    assert readers == ["kit/crypto/subject.py"], "use identity_of or identity_of_peer"
