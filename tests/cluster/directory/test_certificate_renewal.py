"""Certificates that are renewed in time: by a clock handed in, and by lives that are short or over."""

from pathlib import Path

from cryptography import x509

from minik8s.cluster.directory.certificate_renewal import (
    clock_error,
    is_expired,
    list_certificates,
    renew_due_certificates,
)
from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.kit.time.clock import MachineClock

DAY_S = 86400.0


def test_certificate_with_a_fifth_of_its_lifetime_left_is_renewed_for_the_same_subject(tmp_path: Path) -> None:
    identity = CertificateAuthority(tmp_path).issue(
        "apiserver", user="kube-apiserver", groups=["g"], hosts=["a.b", "127.0.0.1"]
    )
    CertificateAuthority(tmp_path, "etcd-ca").issue("store-0", user="store-0", days=-0.01)
    old = x509.load_pem_x509_certificate(identity.cert_file.read_bytes())
    now_s = old.not_valid_before_utc.timestamp()
    assert renew_due_certificates(tmp_path, now_s + 290 * DAY_S) == ["store-0"]
    assert not is_expired(tmp_path / "store-0.crt", now_s)
    assert renew_due_certificates(tmp_path, now_s + 300 * DAY_S) == ["apiserver", "store-0"]
    new = x509.load_pem_x509_certificate(identity.cert_file.read_bytes())
    assert new.serial_number != old.serial_number
    assert (new.subject, new.public_key(), new.issuer) == (old.subject, old.public_key(), old.issuer)
    names = [one.extensions.get_extension_for_class(x509.SubjectAlternativeName).value for one in (old, new)]
    assert names[0] == names[1]
    new.verify_directly_issued_by(x509.load_pem_x509_certificate((tmp_path / "ca.crt").read_bytes()))


def test_renewal_skips_cas_and_reissues_a_kubelet_certificate_only_after_expiry(tmp_path: Path) -> None:
    authority = CertificateAuthority(tmp_path)
    identity = authority.issue("node", user="system:node:n")
    file = tmp_path / "kubelet-client-current.pem"
    file.write_bytes(identity.cert_file.read_bytes() + identity.key_file.read_bytes())
    identity.cert_file.unlink()
    now_s = list_certificates(tmp_path)[0].begin_s
    assert renew_due_certificates(tmp_path, now_s + 350 * DAY_S) == []
    assert renew_due_certificates(tmp_path, now_s + 20 * 366 * DAY_S) == ["kubelet-client"]
    assert identity.key_file.read_bytes() in file.read_bytes()
    (tmp_path / "ca.key").unlink()
    assert renew_due_certificates(tmp_path, now_s + 20 * 366 * DAY_S) == []


def test_clock_may_be_set_back_by_a_time_zone_and_is_named_beyond_that(tmp_path: Path) -> None:
    CertificateAuthority(tmp_path).issue("admin", user="admin")
    now_s = MachineClock().now_s()
    assert not clock_error(tmp_path, now_s - 14 * 3600)
    assert renew_due_certificates(tmp_path, now_s - 14 * 3600) == []
    assert "correct the clock" in clock_error(tmp_path, now_s - 2 * DAY_S)
    assert renew_due_certificates(tmp_path, now_s - 2 * DAY_S) == ["admin"]


def test_certificates_of_the_user_are_left_alone(tmp_path: Path) -> None:
    CertificateAuthority(tmp_path).issue("developer", user="developer", days=-0.01)
    (tmp_path / "notes.crt").write_text("no certificate")
    assert renew_due_certificates(tmp_path, MachineClock().now_s()) == []
