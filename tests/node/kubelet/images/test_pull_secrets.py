import base64
import json

import msgspec
import pytest

from minik8s.api.core_v1 import Secret
from minik8s.node.kubelet.images.pull_secrets import logins_for_image


def secret(kind: str = "dockerconfigjson", **names: str) -> Secret:
    """A Secret with logins: user's name → registry."""
    return config({registry: {"username": name, "password": "p"} for name, registry in names.items()}, kind)


def config(auths: object, kind: str = "dockerconfigjson") -> Secret:
    document = json.dumps({"auths": auths} if kind == "dockerconfigjson" else auths).encode()
    data = {f".{kind}": base64.b64encode(document).decode()}
    return msgspec.convert({"metadata": {"uid": "u"}, "type": f"kubernetes.io/{kind}", "data": data}, Secret)


@pytest.mark.parametrize(
    ("image", "names"),
    [
        ("busybox", ["hub"]),
        ("user/app:1", ["hub"]),
        ("docker.io/library/busybox", ["hub"]),
        ("quay.io/a:1", ["quay"]),
        ("quay.io/team/a@sha256:12", ["team", "quay"]),
        ("eu.reg.io/a", ["wild"]),
        ("a.eu.reg.io/a", []),
        ("reg.io:5000/a:1", ["port"]),
        ("reg.io/a", []),
        ("quay.io:5000/a", []),
        ("quay.io.example/a", []),
        ("plain.io/a", ["plain"]),
        ("localhost/a", []),
        ("Registry/a", []),  # a host, because no user of Docker Hub has a capital letter
    ],
)
def test_matching_registry_credentials_are_ordered_most_specific_first(image, names):
    known = secret(
        hub="https://index.docker.io/v1/",
        quay="quay.io",
        plain="http://plain.io/",
        team="https://quay.io/v2/team",
        wild="*.reg.io",
        port="reg.io:5000",
    )
    assert [login.auth.username for login in logins_for_image(image, [known])] == names


def test_credentials_are_read_from_dockercfg_and_dockerconfigjson_secrets():
    auth = base64.b64encode(b"name:pass:word").decode()
    (login,) = logins_for_image("r.io/a", [config({"r.io": {"auth": auth, "email": "x@y"}}, "dockercfg")])
    assert (login.auth.username, login.auth.password) == ("name", "pass:word")
    assert len(logins_for_image("r.io/a", [secret(a="r.io"), secret(b="r.io")])) == 2


@pytest.mark.parametrize("auth", ["dXNlcjpwYXNzd29yZA", "dXNlcjpwYXNzd29yZA==", "dXNlcjpw\nYXNzd29yZA==\n"])
def test_auth_field_overrides_username_and_password_and_needs_no_base64_padding(auth):
    entry = {"auth": auth, "username": "other", "password": "old"}
    (login,) = logins_for_image("r.io/a", [config({"r.io": entry})])
    assert (login.auth.username, login.auth.password) == ("user", "password")


@pytest.mark.parametrize("auths", [7, {"r.io": 7}, {"r.io": {"auth": "*"}}, {"r.io": {"auth": "YQ=="}}, {"r.io": {}}])
def test_unreadable_secrets_give_no_credentials(auths):
    assert logins_for_image("r.io/a", [config(auths), Secret()]) == []


def test_secret_of_another_type_gives_no_credentials():
    assert logins_for_image("r.io/a", [msgspec.structs.replace(secret(a="r.io"), type="Opaque")]) == []


@pytest.mark.parametrize("entry", [{"Username": "a", "Password": "b"}, {"username": None, "auth": "YTpi"}])
def test_entries_are_decoded_as_go_decodes_them(entry):
    (login,) = logins_for_image("r.io/a", [config({"r.io": entry})])
    assert (login.auth.username, login.auth.password) == ("a", "b")
