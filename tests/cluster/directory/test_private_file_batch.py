"""Files that are written together appear together, or not at all."""

import pytest

from minik8s.cluster.directory.private_file_batch import private_file_batch
from minik8s.kit.crypto.tls import CertificateAuthority, server_context


def test_certificates_of_a_batch_are_private_and_appear_at_its_end(tmp_path):
    authority = CertificateAuthority(tmp_path)
    with private_file_batch(tmp_path) as write:
        identity = authority.issue("node", user="node", hosts=["node"], write=write)
        assert not identity.key_file.exists()
    server_context(identity)
    modes = {file.name: file.stat().st_mode & 0o777 for file in tmp_path.iterdir()}
    assert modes == dict.fromkeys(["ca.crt", "ca.key", "node.crt", "node.key"], 0o600)


def test_interrupted_batch_leaves_no_file(tmp_path):
    with pytest.raises(KeyboardInterrupt), private_file_batch(tmp_path) as write:
        write(tmp_path / "a", b"a")
        raise KeyboardInterrupt
    assert not list(tmp_path.iterdir())
