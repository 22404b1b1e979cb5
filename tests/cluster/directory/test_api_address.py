"""The port of the API and the names in its certificate, as users choose them."""

import socket
from pathlib import Path

import pytest
from cryptography import x509

from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import resolve_settings, restore_settings
from tests.cluster.factories import plan_of, wanted
from tests.helpers.ports import free_port


@pytest.mark.parametrize("apiservers", [1, 2])
def test_chosen_port_is_kept_until_it_is_given_up(tmp_path: Path, apiservers: int):
    directory, port = tmp_path / "a", free_port()
    cluster = resolve_settings(directory, wanted(apiservers=apiservers, api_port=port))
    assert cluster.api_url == f"https://127.0.0.1:{port}"
    assert f"127.0.0.1:{port}" in plan_of(cluster, directory)["loadbalancer"]
    assert resolve_settings(directory, wanted()) == cluster
    assert resolve_settings(directory, wanted(api_port=0)).api_port == 0


def test_cluster_that_does_not_start_gets_its_earlier_port_and_names_back(tmp_path: Path):
    before = resolve_settings(tmp_path / "a", wanted())
    port = free_port()
    assert resolve_settings(tmp_path / "a", wanted(api_port=port, certificate_names=["a"])).api_url != before.api_url
    assert restore_settings(before, tmp_path / "a")
    assert load_cluster(tmp_path / "a") == before


def test_port_of_another_program_or_component_is_refused_and_nothing_is_created(tmp_path: Path):
    neighbour = resolve_settings(tmp_path / "b", wanted("b"))
    with pytest.raises(ClusterError, match="cluster b has this port for store-0/peer"):
        resolve_settings(tmp_path / "a", wanted(api_port=neighbour.ports["store-0/peer"]))
    with socket.create_server(("127.0.0.1", 0)) as other, pytest.raises(ClusterError, match="another program"):
        resolve_settings(tmp_path / "a", wanted(api_port=other.getsockname()[1]))
    assert not (tmp_path / "a").exists()


def test_clusters_with_the_same_port_run_one_at_a_time(tmp_path: Path):
    port = free_port()
    first, second = (resolve_settings(tmp_path / name, wanted(name, api_port=port)) for name in "ab")
    assert first.api_url == second.api_url
    with socket.create_server(("127.0.0.1", port)), pytest.raises(ClusterError, match="another program or cluster"):
        resolve_settings(tmp_path / "a", wanted())


def test_certificate_gains_and_loses_names(tmp_path: Path):
    def names_of(cluster: Cluster) -> set[str]:
        file = ClusterCertificates(cluster, tmp_path / "a/pki").apiserver_identity().cert_file
        extensions = x509.load_pem_x509_certificate(file.read_bytes()).extensions
        return {str(name.value) for name in extensions.get_extension_for_class(x509.SubjectAlternativeName).value}

    usual = names_of(resolve_settings(tmp_path / "a", wanted()))
    more = ["*.example.com", "192.0.2.1", "2001:db8::1"]
    resolve_settings(tmp_path / "a", wanted(certificate_names=more))
    assert names_of(resolve_settings(tmp_path / "a", wanted())) == usual | set(more)
    assert names_of(resolve_settings(tmp_path / "a", wanted(certificate_names=[]))) == usual


@pytest.mark.parametrize("name", ["a b", "example.com:6443", "bücher.example", "*"])
def test_invalid_name_is_refused(tmp_path: Path, name: str):
    with pytest.raises(ClusterError, match="is neither a DNS name nor an IP address"):
        resolve_settings(tmp_path / "a", wanted(certificate_names=[name]))
