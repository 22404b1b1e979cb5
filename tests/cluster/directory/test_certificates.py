"""The certificates of a cluster give each component no more than it needs."""

from contextlib import suppress
from pathlib import Path

import pytest
from cryptography import x509

from minik8s.cluster.directory.certificate_names import is_own_pki_file
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
from minik8s.cluster.processes.supervisor_pool import LOCK_FILE
from minik8s.kit.crypto.tls import CertificateAuthority, user_of
from tests.cluster.factories import wanted


def test_only_the_administrator_is_in_system_masters_also_in_a_cluster_of_an_earlier_release(tmp_path: Path) -> None:
    cluster = resolve_settings(tmp_path, RequestedSettings(name="a"))
    pki, user = tmp_path / "pki", "kube-apiserver-kubelet-client"
    earlier = CertificateAuthority(pki).issue("apiserver-kubelet-client", user=user, groups=["system:masters"])
    key = earlier.key_file.read_bytes()

    ClusterCertificates(cluster, pki).issue_all()

    subjects = {file.name: x509.load_pem_x509_certificate(file.read_bytes()).subject for file in pki.glob("*.crt")}
    assert [name for name, subject in subjects.items() if "system:masters" in subject.rfc4514_string()] == ["admin.crt"]
    # Kubelets of that release know the name, and its running API servers reload the certificate with the same key.
    assert (user_of(earlier), earlier.key_file.read_bytes()) == ((user, []), key)


@pytest.mark.parametrize("missing", ["ca.key", "ca.crt", "etcd-ca.key", "admin.key", "*"])
def test_client_of_a_cluster_that_has_run_replaces_no_file_that_is_missing(tmp_path: Path, missing: str) -> None:
    cluster, pki = resolve_settings(tmp_path / "a", wanted()), tmp_path / "a/pki"
    ClusterCertificates(cluster, pki).issue_all()
    (tmp_path / "a" / LOCK_FILE).touch()  # It has run.
    for file in pki.glob(missing):
        file.unlink()
    before = {file: file.read_bytes() for file in pki.iterdir()}
    with suppress(FileNotFoundError):
        ClusterCertificates(cluster, pki).admin_identity()
    assert {file: file.read_bytes() for file in pki.iterdir()} == before


def test_start_without_the_key_of_the_ca_is_refused(tmp_path: Path) -> None:
    cluster, pki = resolve_settings(tmp_path / "a", wanted()), tmp_path / "a/pki"
    ClusterCertificates(cluster, pki).issue_all()
    (pki / "ca.key").unlink()
    with pytest.raises(OSError, match=r"missing: put it back: .*ca\.key"):
        ClusterCertificates(cluster, pki).issue_all()


def test_each_issued_file_is_known_to_renewal_and_deletion(tmp_path):
    ClusterCertificates(resolve_settings(tmp_path / "a", wanted()), tmp_path / "a/pki").issue_all()
    assert [file.name for file in (tmp_path / "a/pki").iterdir() if not is_own_pki_file(file.name)] == []
