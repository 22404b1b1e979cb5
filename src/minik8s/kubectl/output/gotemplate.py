"""Go templates for -o go-template: fields, range, if, with, variables, pipes and functions. Pure.

`{{range .items}}{{.metadata.name}}{{"\n"}}{{end}}`. Parsed once, rendered for each object.
"""

import base64
import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from minik8s.api.encoding.go_format import format_go_value
from minik8s.kubectl.connection.errors import CommandError

_ACTION = re.compile(r"\{\{(- )?((?:\"(?:\\.|[^\"\\])*\"|`[^`]*`|(?!\}\}).)*?)( -)?\}\}", re.DOTALL)
_PIECE = re.compile(
    r"""\s*("(?:\\.|[^"\\])*"|`[^`]*`|-?\d+(?:\.\d+)?|:=|=|\||,|\(|\)|\$?[\w]*(?:\.[\w-]+)+|\$[\w]*|\.|[\w]+)"""
)
_ESCAPES = {"n": "\n", "t": "\t", "r": "\r"}


@dataclass
class _TemplateNode:
    """A part of a parsed template. `kind` is text, value, if, with or range."""

    kind: str
    value: Any = None
    body: list["_TemplateNode"] = field(default_factory=list)
    otherwise: list["_TemplateNode"] = field(default_factory=list)


class GoTemplate:
    """A parsed Go template. Raises CommandError for a syntax error."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._parts = self._split_text_and_actions(text)
        self._nodes, end = self._parse_block()
        if end:
            self._raise_parse_error(f"unexpected {{{{{end}}}}}")

    def render(self, document: Any) -> str:
        """Returns the text for one object. Raises CommandError."""
        try:
            return self._render_nodes(self._nodes, document, {"$": document})
        except (TypeError, ValueError, LookupError) as error:
            raise CommandError(f"error executing template: {error}") from error

    def _raise_parse_error(self, why: str) -> None:
        raise CommandError(f'error parsing template "{self._text}": template: output: {why}')

    def _split_text_and_actions(self, text: str) -> list[tuple[str, str]]:
        parts: list[tuple[str, str]] = []
        place, trims = 0, False
        for match in _ACTION.finditer(text):
            before = text[place : match.start()]
            before = before.lstrip() if trims else before
            parts.append(("text", before.rstrip() if match[1] else before))
            if not match[2].strip().startswith("/*"):
                parts.append(("action", match[2].strip()))
            place, trims = match.end(), bool(match[3])
        rest = text[place:]
        if "{{" in rest:
            self._raise_parse_error("unclosed action")
        return [*parts, ("text", rest.lstrip() if trims else rest)]

    def _parse_block(self) -> tuple[list[_TemplateNode], str]:
        """Parses nodes up to an `end` or `else`, which is returned as well."""
        nodes: list[_TemplateNode] = []
        while self._parts:
            kind, text = self._parts.pop(0)
            if kind == "text":
                nodes.append(_TemplateNode("text", text))
                continue
            word, rest = _split_keyword(text)
            if word in ("end", "else"):
                return nodes, text
            if word in ("if", "with", "range"):
                nodes.append(self._parse_branch(word, rest))
            else:
                nodes.append(_TemplateNode("value", self._tokenize(text)))
        return nodes, ""

    def _parse_branch(self, kind: str, text: str) -> _TemplateNode:
        node = _TemplateNode(kind, self._tokenize(text))
        node.body, end = self._parse_block()
        if end.startswith("else ") and end[5:].strip():
            word, rest = _split_keyword(end[5:].strip())
            node.otherwise = [self._parse_branch(word, rest)]
        elif end == "else":
            node.otherwise, end = self._parse_block()
        if not end:
            self._raise_parse_error("unexpected EOF")
        return node

    def _tokenize(self, text: str) -> list[str]:
        pieces, place = [], 0
        while text[place:].strip():
            match = _PIECE.match(text, place)
            if match is None:
                self._raise_parse_error(f"unexpected {text[place:]!r} in command")
                break
            pieces.append(match[1])
            place = match.end()
        return pieces

    def _render_nodes(self, nodes: list[_TemplateNode], dot: Any, variables: dict[str, Any]) -> str:
        text = ""
        for node in nodes:
            if node.kind == "text":
                text += node.value
            elif node.kind == "value":
                value, is_set = self._evaluate_action(node.value, dot, variables)
                text += "" if is_set else format_as_go(value)
            elif node.kind == "range":
                text += self._render_range(node, dot, variables)
            else:
                own = dict(variables)
                value, _ = self._evaluate_action(node.value, dot, own)
                inner = value if node.kind == "with" and value else dot
                text += self._render_nodes(node.body if value else node.otherwise, inner, own)
        return text

    def _render_range(self, node: _TemplateNode, dot: Any, variables: dict[str, Any]) -> str:
        pieces, names = node.value, []
        if ":=" in pieces:
            place = pieces.index(":=")
            names, pieces = [name for name in pieces[:place] if name != ","], pieces[place + 1 :]
        items, _ = self._evaluate_action(pieces, dot, variables)
        if isinstance(items, int) and not isinstance(items, bool):
            items = list(range(items))
        pairs = sorted(items.items()) if isinstance(items, dict) else list(enumerate(items or []))
        text = ""
        for key, value in pairs:
            own = dict(variables) | dict(zip(reversed(names), (value, key), strict=False))
            text += self._render_nodes(node.body, value, own)
        return text if pairs else self._render_nodes(node.otherwise, dot, variables)

    def _evaluate_action(self, pieces: list[str], dot: Any, variables: dict[str, Any]) -> tuple[Any, bool]:
        """Evaluates a pipeline. Returns its value, and whether it only set a variable."""
        if len(pieces) > 2 and pieces[1] in (":=", "="):
            variables[pieces[0]] = self._evaluate_pipeline(pieces[2:], dot, variables)
            return variables[pieces[0]], True
        return self._evaluate_pipeline(pieces, dot, variables), False

    def _evaluate_pipeline(self, pieces: list[str], dot: Any, variables: dict[str, Any]) -> Any:
        value: Any = None
        commands = _split_pipeline(pieces)
        for number, command in enumerate(commands):
            extra = [value] if number else []
            value = self._evaluate_command(command, extra, dot, variables)
        return value

    def _evaluate_command(self, pieces: list[str], extra: list[Any], dot: Any, variables: dict[str, Any]) -> Any:
        if not pieces:
            self._raise_parse_error("missing value for command")
        name = pieces[0]
        if re.fullmatch(r"[a-zA-Z]\w*", name) and name not in ("true", "false", "nil"):
            if name not in _FUNCTIONS:
                self._raise_parse_error(f'function "{name}" not defined')
            arguments = [*self._evaluate_arguments(pieces[1:], dot, variables), *extra]
            return _FUNCTIONS[name](*arguments)
        return self._evaluate_arguments(pieces, dot, variables)[0]

    def _evaluate_arguments(self, pieces: list[str], dot: Any, variables: dict[str, Any]) -> list[Any]:
        values, place = [], 0
        while place < len(pieces):
            piece = pieces[place]
            place += 1
            if piece == "(":
                depth, start = 1, place
                while depth and place < len(pieces):
                    depth += {"(": 1, ")": -1}.get(pieces[place], 0)
                    place += 1
                values.append(self._evaluate_pipeline(pieces[start : place - 1], dot, variables))
            else:
                values.append(self._evaluate_operand(piece, dot, variables))
        return values

    def _evaluate_operand(self, piece: str, dot: Any, variables: dict[str, Any]) -> Any:
        if piece.startswith('"'):
            return re.sub(r"\\(.)", lambda match: _ESCAPES.get(match[1], match[1]), piece[1:-1])
        if piece.startswith("`"):
            return piece[1:-1]
        if piece in ("true", "false", "nil"):
            return {"true": True, "false": False}.get(piece)
        if piece.startswith(("$", ".")):
            start, *names = piece.split(".")
            if start and start not in variables:
                self._raise_parse_error(f'undefined variable "{start}"')
            value = variables[start] if start else dot
            for name in filter(None, names):
                value = value.get(name) if isinstance(value, dict) else None
            return value
        return float(piece) if "." in piece else int(piece)


def _split_keyword(text: str) -> tuple[str, str]:
    """Splits off the keyword: `range .items` and `range.items` → `range`, `.items`."""
    word = re.match(r"[a-z]*", text)
    assert word is not None, "the pattern also matches an empty text"
    return word[0], text[word.end() :]


def _split_pipeline(pieces: list[str]) -> list[list[str]]:
    """Splits a pipeline at its pipes, except for those in parentheses."""
    commands: list[list[str]] = [[]]
    depth = 0
    for piece in pieces:
        depth += {"(": 1, ")": -1}.get(piece, 0)
        if piece == "|" and not depth:
            commands.append([])
        else:
            commands[-1].append(piece)
    return commands


def format_as_go(value: Any) -> str:
    """Formats a value like Go's %v: `map[a:b]`, `[x y]`, `<no value>`."""
    return "<no value>" if value is None else format_go_value(value)


def _and(*values: Any) -> Any:
    return next((value for value in values if not value), values[-1])


def _or(*values: Any) -> Any:
    return next((value for value in values if value), values[-1])


def _index(value: Any, *keys: Any) -> Any:
    for key in keys:
        value = value.get(key) if isinstance(value, dict) else value[key]
    return value


def _exists(value: Any, *keys: Any) -> bool:
    for key in keys:
        if not isinstance(value, dict) or key not in value:
            return False
        value = value[key]
    return True


def _printf(form: str, *values: Any) -> str:
    texts = iter(values)

    def format_value(match: re.Match[str]) -> str:
        if match[2] == "%":
            return "%"
        value = next(texts, f"%!{match[2]}(MISSING)")
        text = json.dumps(value) if match[2] == "q" else format_as_go(value)
        return f"%{match[1]}s" % text

    return re.sub(r"%(-?\d{0,3})([a-z%])", format_value, form)


_FUNCTIONS: dict[str, Callable[..., Any]] = {
    "and": _and,
    "or": _or,
    "not": lambda value: not value,
    "eq": lambda value, *others: value in others,
    "ne": lambda left, right: left != right,
    "lt": lambda left, right: left < right,
    "le": lambda left, right: left <= right,
    "gt": lambda left, right: left > right,
    "ge": lambda left, right: left >= right,
    "len": len,
    "index": _index,
    "exists": _exists,
    "print": lambda *values: "".join(map(format_as_go, values)),
    "println": lambda *values: " ".join(map(format_as_go, values)) + "\n",
    "printf": _printf,
    "base64decode": lambda text: base64.b64decode(text).decode(errors="replace"),
}
