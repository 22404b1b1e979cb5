"""The certificates of a cluster give each component no more than it needs."""

from pathlib import Path

from cryptography import x509

from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
from minik8s.kit.crypto.tls import CertificateAuthority, user_of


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
