"""Links of pages and redirects behind a proxy."""

import pytest

from minik8s.control.apiserver.rest.proxied_html_links import HtmlLinkRewriter

PREFIX = "/api/v1/namespaces/d/pods/web/proxy"
LINKS = HtmlLinkRewriter(PREFIX, "10.0.0.1:80", "localhost:8001")


@pytest.mark.parametrize(
    ("link", "expected"),
    [
        ("/login", f"{PREFIX}/login"),
        ("/a/?b=c#d", f"{PREFIX}/a/?b=c#d"),
        ("http://10.0.0.1:80/login", f"{PREFIX}/login"),
        ("http://localhost:8001/login", f"http://localhost:8001{PREFIX}/login"),
        (f"{PREFIX}/login", f"{PREFIX}/login"),
        ("login", "login"),
        ("?a=b", "?a=b"),
        ("#top", "#top"),
        ("https://example.com/login", "https://example.com/login"),
        ("mailto:a@b.c", "mailto:a@b.c"),
        ("http://[", "http://["),
    ],
)
def test_links_to_the_proxied_backend_are_rewritten_with_the_proxy_prefix(link, expected):
    assert LINKS.rewrite_link(link) == expected


@pytest.mark.parametrize(
    ("page", "expected"),
    [
        ('<a href="/x" class=y>z</a>', f'<a href="{PREFIX}/x" class="y">z</a>'),
        ("<img src='/x&amp;y'/>", f'<img src="{PREFIX}/x&amp;y"/>'),
        ('<A HREF="/x">Z</A  > &amp; <b id=1>', f'<a href="{PREFIX}/x">Z</A  > &amp; <b id=1>'),
        ('<p href="/x">', '<p href="/x">'),
        ("<script>let a = '<a href=\"/x\">';</script>", "<script>let a = '<a href=\"/x\">';</script>"),
        ('<!-- <a href="/x"> --><a href="/y">', f'<!-- <a href="/x"> --><a href="{PREFIX}/y">'),
        ("<a href=/x", "<a href=/x"),
        ("", ""),
    ],
)
def test_content_without_links_is_unchanged(page, expected):
    assert LINKS.rewrite_page(page) == expected
