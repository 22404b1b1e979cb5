"""Renders a timeline document as one HTML page, which needs no server and sends no requests.

The assets are plain CSS and JavaScript modules. The page contains all modules as one script, and its policy allows no
other. Data are JSON in an element that browsers do not interpret.
"""

import base64
import gzip
import hashlib
import html
import re
from functools import cache
from pathlib import Path

import msgspec

_ASSETS = Path(__file__).parent / "assets"
# For example: import {draw, h} from "./elements.js";
_IMPORT = re.compile(r'^import \{([^}]*)\} from "\./(\w+)\.js";\n', re.MULTILINE)
_EXPORT = re.compile(r"^export (?:function|class|const) (\w+)", re.MULTILINE)  # export function draw
_PLACEHOLDER = re.compile(r"\{\{(\w+)\}\}")  # {{title}}
_COMPRESSED_FROM_BYTES = 1_000_000  # A timeline of this size or more is embedded as gzip in base64.
_BOOKMARK_PAGE = """<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="color-scheme" content="light dark">
<meta http-equiv="Content-Security-Policy" content="{policy}"><link rel="icon" href="data:,"><title>minik8s ui</title>
<p>The token of this URL is missing, or is from an earlier run. In another tab, open the URL that
<code>minik8s ui</code> has printed. This page then continues.</p>
<script>{script}</script>
"""


class _NoScriptSummary(msgspec.Struct):
    """The part of a timeline document that readers without JavaScript see."""

    cluster: str
    title: str = ""
    summary: str = ""


def render_page(timeline: bytes, *, is_live: bool = False) -> str:
    """Return the page that shows a timeline, which is a JSON document.

    With `is_live`, the page follows the cluster of the server that it comes from.
    """
    titles = msgspec.json.decode(timeline, type=_NoScriptSummary)
    if len(timeline) < _COMPRESSED_FROM_BYTES:
        media_type = "application/json"
        data = _escape_json_for_html(timeline.decode())
    else:
        media_type = "application/gzip"
        data = base64.b64encode(gzip.compress(timeline, compresslevel=6, mtime=0)).decode()

    placeholders = {
        "policy": _content_security_policy(is_live=is_live),
        "title": html.escape(titles.title or f"Cluster {titles.cluster}"),
        "summary": html.escape(titles.summary.partition("\n")[0]),
        "style": _stylesheet(),
        "type": media_type,
        "live": " data-live" if is_live else "",
        "data": data,
        "script": bundle_script(),
    }
    # One pass, so that text of the cluster that looks like a placeholder stays text.
    return _PLACEHOLDER.sub(lambda match: placeholders[match[1]], _read_asset("page.html"))


def render_bookmark_page() -> str:
    """Return the page for a URL whose token is not the present one. It contains nothing of the cluster."""
    script = _read_asset("bookmark.js")
    policy = f"default-src 'none'; img-src data:; script-src {_csp_hash(script)}"
    return _BOOKMARK_PAGE.format(policy=policy, script=script)


def _escape_json_for_html(json: str) -> str:
    """Return the same JSON without characters that have a meaning in HTML."""
    return json.replace("<", "\\u003c").replace(">", "\\u003e").replace("&", "\\u0026")


def _content_security_policy(*, is_live: bool) -> str:
    """Return the Content-Security-Policy of a page: only its own script and style, and no other hosts."""
    connect = "'self'" if is_live else "'none'"
    return (
        f"default-src 'none'; script-src {_csp_hash(bundle_script())}; style-src {_csp_hash(_stylesheet())}; "
        "img-src data:; "
        f"connect-src {connect}; base-uri 'none'; form-action 'none'"
    )


def _csp_hash(content: str) -> str:
    digest = hashlib.sha256(content.encode()).digest()
    return f"'sha256-{base64.b64encode(digest).decode()}'"


@cache
def _read_asset(name: str) -> str:
    return (_ASSETS / name).read_text()


@cache
def _stylesheet() -> str:
    return _read_asset("page.css")


@cache
def bundle_script() -> str:
    """Return all modules as one script. Each becomes a function, which follows those of the modules that it imports.

    For example, `import {h} from "./elements.js";` becomes `const {h} = modules.elements;`.
    """
    modules: dict[str, str] = {}

    def add(name: str) -> None:
        source = _read_asset(f"{name}.js")
        for _, imported in _IMPORT.findall(source):
            if imported not in modules:
                add(imported)
        exported = ", ".join(_EXPORT.findall(source))
        body = _IMPORT.sub(r"const {\1} = modules.\2;\n", source).replace("\nexport ", "\n")
        modules[name] = f"modules.{name} = (() => {{\n{body}return {{{exported}}};\n}})();\n"

    add("main")
    return "const modules = {};\n" + "".join(modules.values())
