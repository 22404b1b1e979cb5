"""Certificates and injected CAs in place of cert-manager."""

import base64
from functools import partial
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec

from minik8s.tools.install.cert_manager import with_issued_certificates
from minik8s.tools.install.certificate_issuing import IssuedCertificate, issue_certificate
from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.manifest_lookup import webhook_client_configs
from minik8s.tools.install.manifest_rendering import render
from tests.tools.install import greeter
from tests.tools.install.manifests import webhook_with_ca_from

DOCUMENTS = render(greeter.MANIFESTS)


def issue(name: str, spec: dict, signer: IssuedCertificate | None) -> IssuedCertificate:
    return IssuedCertificate(" ".join(spec["dnsNames"]).encode(), b"key", b"ca")


def cert_manager_object(kind: str, name: str, **spec: object) -> dict:
    return {"apiVersion": "cert-manager.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def test_a_certificate_becomes_a_secret_whose_ca_is_injected() -> None:
    documents = with_issued_certificates(DOCUMENTS, "default", issue)
    (secret,) = (each for each in documents if each["kind"] == "Secret")
    assert secret["metadata"] == {"name": "webhook-server-cert", "namespace": "greeter-system"}
    assert base64.b64decode(secret["data"]["tls.crt"]) == b"greeter-webhook-service.greeter-system.svc"
    assert [config["caBundle"] for each in documents for config in webhook_client_configs(each)] == ["Y2E=", "Y2E="]
    assert not [each for each in documents if each["apiVersion"].startswith("cert-manager.io/")]


def test_a_webhook_that_names_a_missing_certificate_is_refused() -> None:
    with pytest.raises(InstallError, match="greeter-system/greeter-serving-cert, but the manifests contain no such"):
        with_issued_certificates([each for each in DOCUMENTS if each["kind"] != "Certificate"], "default", issue)


def test_a_mounted_serving_certificate_that_nothing_provides_is_issued() -> None:
    plain = [
        each | {"metadata": each["metadata"] | {"annotations": {}}}
        for each in DOCUMENTS
        if not each["apiVersion"].startswith("cert-manager.io/")
    ]
    documents = with_issued_certificates(plain, "default", issue)
    (secret,) = (each for each in documents if each["kind"] == "Secret")
    assert secret["metadata"] == {"name": "webhook-server-cert", "namespace": "greeter-system"}
    assert base64.b64decode(secret["data"]["tls.crt"]) == b"greeter-webhook-service.greeter-system.svc"
    assert [config["caBundle"] for each in documents for config in webhook_client_configs(each)] == ["Y2E=", "Y2E="]


def test_certificates_are_as_they_say_and_signed_by_their_ca_issuer(tmp_path: Path) -> None:
    documents = [
        cert_manager_object("Certificate", "leaf", secretName="leaf", dnsNames=["a"], issuerRef={"name": "own"}),
        cert_manager_object("Issuer", "own", ca={"secretName": "root"}),
        cert_manager_object(
            "Certificate", "root", secretName="root", isCA=True, commonName="shop", privateKey={"algorithm": "ECDSA"}
        ),
    ]
    secrets = with_issued_certificates(documents, "default", partial(issue_certificate, tmp_path))
    leaf, root = (x509.load_pem_x509_certificate(base64.b64decode(each["data"]["tls.crt"])) for each in secrets)
    leaf.verify_directly_issued_by(root)
    assert [each.extensions.get_extension_for_class(x509.BasicConstraints).value.ca for each in (leaf, root)] == [0, 1]
    assert (root.subject.rfc4514_string(), type(root.public_key().curve)) == ("CN=shop", ec.SECP256R1)
    assert base64.b64decode(secrets[0]["data"]["tls.key"]).startswith(b"-----BEGIN RSA PRIVATE" + b" KEY")
    assert secrets[0]["data"]["ca.crt"] == secrets[1]["data"]["tls.crt"]
    assert with_issued_certificates(documents, "default", partial(issue_certificate, tmp_path)) == secrets


def test_the_ca_of_a_plain_secret_is_injected_only_if_the_secret_allows_it() -> None:
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "ca"}, "stringData": {"ca.crt": "ca"}}
    documents = [secret, webhook_with_ca_from("default/ca")]
    with pytest.raises(InstallError, match="allow-direct-injection"):
        with_issued_certificates(documents, "default", issue)
    secret["metadata"] = {"name": "ca", "annotations": {"cert-manager.io/allow-direct-injection": "true"}}
    assert with_issued_certificates(documents, "default", issue)[1]["webhooks"][0]["clientConfig"]["caBundle"] == "Y2E="


@pytest.mark.parametrize(("encoding", "header"), [("PKCS1", b"BEGIN EC PRIVATE KEY"), ("PKCS8", b"BEGIN PRIVATE KEY")])
def test_a_key_has_the_encoding_that_its_certificate_asks_for(tmp_path: Path, encoding: str, header: bytes) -> None:
    key = {"algorithm": "ECDSA", "encoding": encoding}
    certificate = cert_manager_object("Certificate", "a", secretName="a", dnsNames=["a"], privateKey=key)
    (secret,) = with_issued_certificates([certificate], "default", partial(issue_certificate, tmp_path))
    assert header in base64.b64decode(secret["data"]["tls.key"])


def test_a_service_that_asks_openshift_for_a_certificate_gets_one() -> None:
    metadata = {"name": "a", "annotations": {"service.beta.openshift.io/serving-cert-secret-name": "tls"}}
    webhook = webhook_with_ca_from("") | {
        "metadata": {"name": "a", "annotations": {"service.beta.openshift.io/inject-cabundle": "true"}}
    }
    secret, _, injected = with_issued_certificates(
        [{"apiVersion": "v1", "kind": "Service", "metadata": metadata}, webhook], "b", issue
    )
    assert (secret["metadata"]["name"], base64.b64decode(secret["data"]["tls.crt"])) == (
        "tls",
        b"a.b.svc a.b.svc.cluster.local",
    )
    assert injected["webhooks"][0]["clientConfig"]["caBundle"] == "Y2E="
