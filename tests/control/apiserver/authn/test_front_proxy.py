"""A front proxy says who the user is, and nobody else does."""

import pytest
from cryptography import x509

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.authn.authenticator import Authenticator
from minik8s.control.apiserver.authn.certificates import CertificateAuthenticator
from minik8s.control.apiserver.authn.credentials import RequestCredentials
from minik8s.control.apiserver.authn.front_proxy import FrontProxyAuthenticator, FrontProxyConfig
from minik8s.control.apiserver.request.users import ANONYMOUS, User
from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.kit.time.clock import SystemClock
from tests.control.apiserver.harness import scenario


@pytest.fixture(scope="module")
def proxy_world(tmp_path_factory):
    """A front proxy's certificate, one of the same authority with another name, a user's, and the two authorities."""
    clients = CertificateAuthority(tmp_path_factory.mktemp("clients"), "ca")
    proxies = CertificateAuthority(tmp_path_factory.mktemp("proxies"), "front-proxy-ca")
    certificates = {
        "proxy": proxies.issue("proxy", user="front-proxy-client"),
        "other": proxies.issue("other", user="other"),
        "user": clients.issue("user", user="front-proxy-client", groups=["devs"]),
    }
    read = {name: identity.cert_file.read_bytes() for name, identity in certificates.items()}
    of = {
        name: (x509.load_pem_x509_certificate(authority.cert_file.read_bytes()),)
        for name, authority in {"clients": clients, "proxies": proxies}.items()
    }
    clock = SystemClock()
    authenticator = Authenticator(
        clock,
        front_proxy=FrontProxyAuthenticator(FrontProxyConfig(of["proxies"], ("front-proxy-client",)), clock),
        certificates=CertificateAuthenticator(clock, of["clients"]),
    )
    return authenticator, read


REMOTE = [
    ("x-remote-user", "bob"),
    ("x-remote-group", "a"),
    ("x-remote-group", "b"),
    ("x-remote-uid", "7"),
    ("x-remote-extra-acme.com%2fproject", "x"),
]


@scenario
async def test_front_proxy_headers_set_the_user(proxy_world):
    authenticator, certificates = proxy_world
    user = await authenticator.authenticate(RequestCredentials(certificates["proxy"], REMOTE))
    assert user == User("bob", ("a", "b", "system:authenticated"), "7", {"acme.com/project": ("x",)})


@scenario
async def test_front_proxy_headers_of_other_clients_are_not_trusted(proxy_world):
    authenticator, certificates = proxy_world
    user = await authenticator.authenticate(RequestCredentials(certificates["user"], REMOTE))
    assert (user.name, user.groups) == ("front-proxy-client", ("devs", "system:authenticated"))
    assert await authenticator.authenticate(RequestCredentials(b"", REMOTE)) == ANONYMOUS
    with pytest.raises(StatusError) as caught:  # A name that is not allowed.
        await authenticator.authenticate(RequestCredentials(certificates["other"], REMOTE))
    assert caught.value.code == 401


@scenario
async def test_front_proxy_certificate_without_user_headers_is_anonymous(proxy_world):
    authenticator, certificates = proxy_world
    assert await authenticator.authenticate(RequestCredentials(certificates["proxy"])) == ANONYMOUS
