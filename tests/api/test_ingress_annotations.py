"""What annotations of ingress-nginx mean."""

import pytest

from minik8s.api.ingress_annotations import IngressOptions, parse
from tests.node.ingress.factories import NGINX


@pytest.mark.parametrize(
    ("name", "value", "expected"),
    [
        ("rewrite-target", "/$2", IngressOptions(rewrite_target="/$2")),
        ("ssl-redirect", "false", IngressOptions(ssl_redirect=False)),
        ("backend-protocol", "https", IngressOptions(backend_protocol="HTTPS")),
        ("proxy-body-size", "8m", IngressOptions(proxy_body_size=8 * 1024**2)),
        ("proxy-body-size", "0", IngressOptions(proxy_body_size=0)),
        ("proxy-read-timeout", "120", IngressOptions(proxy_read_timeout=120.0)),
        ("proxy-connect-timeout", "7s", IngressOptions(proxy_connect_timeout=7.0)),
    ],
)
def test_ingress_nginx_annotations_are_parsed_into_options(name: str, value: str, expected: IngressOptions):
    assert parse({NGINX + name: value}) == (expected, [])


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("ssl-redirect", "no"),
        ("proxy-body-size", "8 parsecs"),
        ("proxy-body-size", "²"),
        ("proxy-read-timeout", "0"),
        ("proxy-read-timeout", "-1"),
        ("backend-protocol", "FCGI"),
        ("permanent-redirect", "ftp://a"),
        ("permanent-redirect", "https://$host/a"),
        ("temporal-redirect", "https://a\r\nX-A: 1"),
        ("permanent-redirect-code", "200"),
        ("app-root", "app"),
        ("upstream-vhost", "a b"),
        ("cors-allow-headers", "A\nB"),
        ("cors-max-age", "-1"),
    ],
)
def test_invalid_annotation_value_is_reported_and_the_default_is_used(name: str, value: str):
    options, (error,) = parse({NGINX + name: value})
    assert options == IngressOptions()
    assert repr(value) in error


def test_ignored_annotations_are_reported():
    options, errors = parse({NGINX + "affinity": "cookie", "example.com/other": "1"})
    assert (options, errors) == (IngressOptions(), [f"{NGINX}affinity is not supported, and is ignored"])
