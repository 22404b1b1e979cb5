"""The page as text: complete in itself, and inert whatever the cluster's texts contain."""

import base64
import gzip
import hashlib
import html.parser
import json
from typing import Any

from minik8s.ui.render import render_page
from tests.ui.documents import Run, failed_rollout, many_pods

MARKUP = """</script><script>alert(1)</script><!--<img src=x onerror=alert(2)>{{script}}"'&amp;"""


class _Elements(html.parser.HTMLParser):
    """The elements of a page, with their attributes and texts."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.found: list[tuple[str, dict[str, Any], list[str]]] = []
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.found.append((tag, dict(attrs), []))

    def handle_endtag(self, tag: str) -> None:
        self.found.append(("", {}, []))

    def handle_data(self, data: str) -> None:
        if self.found:
            self.found[-1][2].append(data)

    def of(self, tag: str) -> list[tuple[dict[str, Any], str]]:
        return [(attributes, "".join(texts)) for name, attributes, texts in self.found if name == tag]


def _render(document: dict[str, Any]) -> _Elements:
    return _Elements(render_page(json.dumps(document).encode()))


def test_html_page_embeds_the_timeline_and_loads_no_external_resources():
    document = failed_rollout()
    page = _render(document)
    (data, text), (script, _) = page.of("script")
    assert data["type"] == "application/json" and json.loads(text) == document
    assert "src" not in script
    assert [attributes["href"] for attributes, _ in page.of("link")] == ["data:,"]
    assert page.of("title")[0][1] == document["title"]


def test_html_markup_in_cluster_data_is_escaped():
    run = Run(MARKUP, MARKUP)
    run.mark("note", MARKUP, MARKUP)
    document = run.finished(MARKUP)
    page = _render(document)
    assert len(page.of("script")) == 2 and page.of("img") == []
    assert json.loads(page.of("script")[0][1]) == document
    assert page.of("h1")[0][1].strip() == MARKUP


def test_content_security_policy_allows_only_the_inline_script_and_style():
    page = _render(failed_rollout())
    policy = page.of("meta")[1][0]["content"]
    for _, content in (page.of("script")[1], page.of("style")[0]):
        assert base64.b64encode(hashlib.sha256(content.encode()).digest()).decode() in policy
    assert "default-src 'none'" in policy and "connect-src 'none'" in policy and "unsafe" not in policy


def test_large_timeline_is_embedded_gzip_compressed():
    document = many_pods(nodes=10, pods=1000, seconds=1)
    data, text = _render(document).of("script")[0]
    assert data["type"] == "application/gzip"
    assert json.loads(gzip.decompress(base64.b64decode(text))) == document
