"""The page as text: complete in itself, and inert whatever the cluster's texts contain."""

import base64
import gzip
import hashlib
import html.parser
import json
from dataclasses import dataclass
from typing import Any

from minik8s.tools.ui.render import render_page
from tests.tools.ui.documents import Run, failed_rollout, many_pods

MARKUP = """</script><script>alert(1)</script><!--<img src=x onerror=alert(2)>{{script}}"'&amp;"""


@dataclass
class _Element:
    tag: str
    attributes: dict[str, Any]
    text: str = ""


class _Page(html.parser.HTMLParser):
    """The elements of a page, with their attributes and texts."""

    def __init__(self, document: dict[str, Any]) -> None:
        super().__init__()
        self._elements: list[_Element] = []
        self._open: _Element | None = None
        self.feed(render_page(json.dumps(document).encode()))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self._open = _Element(tag, dict(attrs))
        self._elements.append(self._open)

    def handle_endtag(self, tag: str) -> None:
        self._open = None

    def handle_data(self, data: str) -> None:
        if self._open:
            self._open.text += data

    def all(self, tag: str) -> list[_Element]:
        return [element for element in self._elements if element.tag == tag]

    def one(self, tag: str, attributes: dict[str, str] | None = None) -> _Element:
        """Return the only element that has this tag and these attributes."""
        wanted = (attributes or {}).items()
        (element,) = [element for element in self.all(tag) if wanted <= element.attributes.items()]
        return element


def _hash_source(element: _Element) -> str:
    digest = hashlib.sha256(element.text.encode()).digest()
    return f"'sha256-{base64.b64encode(digest).decode()}'"


def test_html_page_embeds_the_timeline_and_loads_no_external_resources():
    document = failed_rollout()
    page = _Page(document)
    data = page.one("script", {"id": "data"})
    assert data.attributes["type"] == "application/json"
    assert json.loads(data.text) == document
    assert ["src" in script.attributes for script in page.all("script")] == [False, False]
    assert page.one("link").attributes["href"] == "data:,"
    assert page.one("title").text == document["title"]


def test_html_markup_in_cluster_data_is_escaped():
    run = Run(MARKUP, MARKUP)
    run.mark("note", MARKUP, MARKUP)
    document = run.finished(MARKUP)
    page = _Page(document)
    assert len(page.all("script")) == 2
    assert page.all("img") == []
    assert json.loads(page.one("script", {"id": "data"}).text) == document
    assert page.one("h1").text.strip() == MARKUP


def test_content_security_policy_allows_only_the_inline_script_and_style():
    page = _Page(failed_rollout())
    policy = page.one("meta", {"http-equiv": "Content-Security-Policy"}).attributes["content"]
    sources = dict(directive.split(maxsplit=1) for directive in policy.split(";"))
    assert sources["script-src"] == _hash_source(page.one("script", {"type": "module"}))
    assert sources["style-src"] == _hash_source(page.one("style"))
    assert sources["default-src"] == sources["connect-src"] == "'none'"
    assert "unsafe" not in policy


def test_large_timeline_is_embedded_gzip_compressed():
    document = many_pods(nodes=10, pods=1000, seconds=1)
    data = _Page(document).one("script", {"id": "data"})
    assert data.attributes["type"] == "application/gzip"
    assert json.loads(gzip.decompress(base64.b64decode(data.text))) == document
