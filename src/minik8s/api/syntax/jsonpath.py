"""Kubernetes' JSONPath templates (k8s.io/client-go/util/jsonpath): text with `{actions}`. Pure.

`{.items[*].metadata.name}`, `{.a['b','c']}`, `{.a[0:2]}`, `{..a}`, `{.a[?(@.type=="Ready")]}`, and
`{range .items[*]}{.name}{"\n"}{end}`. kubectl renders templates; the API server evaluates the printer columns and
selectable fields of custom resources. Fields that do not exist are left out, unless `allows_missing_keys` is false.
"""

import re
from functools import lru_cache, partial
from typing import Any

import msgspec

from minik8s.api.encoding.go_format import encode_go_json, format_go_value
from minik8s.api.syntax import jsonpath_steps
from minik8s.api.syntax.jsonpath_steps import ALL, JsonpathLookupError, Step, apply_steps

_SPECIAL = r" \t\r\n.,\[\]$@{}"  # what ends a name
_NAME = re.compile(rf"(?:\\.?|[^\\{_SPECIAL}])*", re.DOTALL)
_WORD = re.compile(rf"[^{_SPECIAL}]+")
_NUMBER = re.compile(r"[+-]?[0-9.]*")
_TEXT = re.compile(r"""'(?:[^'\n]|(?<=\\)')*(?<!\\)'|"(?:[^"\n]|(?<=\\)")*(?<!\\)\"""")
_HEX = "[0-9a-fA-F]"
_ESCAPE = re.compile(
    rf"""\\(?:([abfnrtv\\])|x({_HEX}{{2}})|u((?![dD][89a-fA-F]){_HEX}{{4}})|U(00(?:0{_HEX}|10){_HEX}{{4}})"""
    r"""|([0-3][0-7]{2})|(['"])|(.?))""",
    re.DOTALL,
)
_LETTERS = {"a": "\a", "b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v", "\\": "\\"}
_SLICE = re.compile(r"(-?[0-9]*)(?::(-?[0-9]*))?(?::(-?[0-9]*))?")
_COMPARISON = re.compile(r"([^!<>=]+)([!<>=]+)(.+)")
_INT_MAX = 2**63


class JsonpathSyntaxError(ValueError):
    """Raised for a JSONPath template with a syntax error."""


class TemplateAction(msgspec.Struct, frozen=True):
    """One action of a template (the expression between braces), or the text before it."""

    steps: tuple[Step, ...]
    keyword: str = ""  # "range" begins a loop, "end" ends it


@lru_cache(maxsize=512)
def parse(template: str, most: int = ALL, *, allows_missing_keys: bool = True) -> tuple[TemplateAction, ...]:
    """Parses a template into actions. `most` limits the number of values that each step may return.

    Raises JsonpathSyntaxError with upstream's message.
    """
    actions, at = [], 0
    while at < len(template):
        start = template.find("{", at)
        text = template[at:] if start < 0 else template[at:start]
        if text:
            actions.append(TemplateAction((partial(jsonpath_steps.evaluate_text_literal, text),)))
        if start < 0:
            break
        action, at = _ActionParser(template, most, start + 1, allows_missing_keys=allows_missing_keys).parse_action()
        actions.append(action)
    return tuple(actions)


def find(template: str, document: Any, most: int = ALL, *, allows_missing_keys: bool = True) -> list[list[Any]]:
    """Returns the values that each action of a template selects, in the order of the document.

    `most` limits the number of values of a step. Each step can multiply the values of the previous one, so callers
    set a limit for paths that users provide. Raises JsonpathSyntaxError and JsonpathLookupError.
    """
    results: list[list[Any]] = []
    actions = parse(template, most, allows_missing_keys=allows_missing_keys)
    _evaluate_actions(actions, 0, document, results, is_repeated=False)
    return results


def render(template: str, document: Any) -> str:
    """Renders the template for a document. Raises JsonpathSyntaxError and JsonpathLookupError."""
    return "".join(" ".join(map(format_value, values)) for values in find(template, document))


def format_value(value: Any) -> str:
    """Formats a value as templates print it."""
    if value is None:
        return "null"
    return encode_go_json(value) if isinstance(value, dict | list) else format_go_value(value)


def _evaluate_actions(
    actions: tuple[TemplateAction, ...], at: int, document: Any, results: list[list[Any]], *, is_repeated: bool
) -> int:
    """Appends the results of the actions from `at` up to their `end`.

    Returns the place of the `end`, or 0 without one.
    """
    while at < len(actions):
        action = actions[at]
        values = apply_steps(action.steps, [document])
        if action.keyword == "end":
            if not is_repeated:
                raise JsonpathLookupError("not in range, nothing to end")
            return at
        if action.keyword == "range":
            # As upstream: the body of a loop is evaluated once for an empty list, and again if the loop has no end.
            for value in values:
                end = _evaluate_actions(actions, at + 1, value, results, is_repeated=True)
            if not values:
                end = _evaluate_actions(actions, at + 1, None, [], is_repeated=True)
            at = end or at
        else:
            results.append(values)
        at += 1
    return 0


class _ActionParser:
    """Parses one action of a template; `at` is the place after its opening brace."""

    def __init__(self, text: str, most: int, at: int = 0, *, allows_missing_keys: bool) -> None:
        self._allows_missing_keys = allows_missing_keys
        self._text = text
        self._most = most
        self._at = at
        self._deep = partial(jsonpath_steps.select_recursive, most)
        self._steps: list[Step] = []
        self._keyword = ""

    def parse_action(self) -> tuple[TemplateAction, int]:
        """Returns the action, and the place after its closing brace. Raises JsonpathSyntaxError."""
        while not self._text.startswith("}", self._at):
            self._parse_step()
        steps = (partial(jsonpath_steps.apply_step_with_limit, step, self._most) for step in self._steps)
        return TemplateAction(tuple(steps), self._keyword), self._at + 1

    def _parse_subexpression(self, text: str) -> tuple[Step, ...]:
        parser = _ActionParser(f"{text}}}", self._most, allows_missing_keys=self._allows_missing_keys)
        return parser.parse_action()[0].steps

    def _parse_step(self) -> None:
        text, at = self._text, self._at
        letter = text[at : at + 1]
        if text.startswith("[?(", at):
            self._steps.append(self._parse_filter())
        elif text.startswith("..", at):
            if self._steps and self._steps[-1] is self._deep:
                raise JsonpathSyntaxError("invalid multiple recursive descent")
            self._steps.append(self._deep)
            self._at += 2
            if text[self._at : self._at + 1].isalnum() or text.startswith("_", self._at):
                self._steps.append(self._parse_field())
        elif letter in ("", "\r", "\n"):
            raise JsonpathSyntaxError("unclosed action")
        elif letter in " @$":
            self._at += 1
        elif letter == "[":
            self._steps += self._parse_subscript()
        elif letter in "\"'":
            self._steps.append(partial(jsonpath_steps.evaluate_text_literal, self._parse_quoted_string()))
        elif letter == ".":
            self._at += 1
            self._steps.append(self._parse_field())
        elif letter in "+-" or letter.isdigit():
            self._steps.append(
                partial(jsonpath_steps.evaluate_scalar_literal, _parse_number(self._consume_pattern(_NUMBER)))
            )
        elif letter.isalpha() or letter == "_":
            self._parse_identifier(self._consume_pattern(_WORD))
        else:
            sign = f" '{letter}'" if letter.isprintable() else ""
            raise JsonpathSyntaxError(f"unrecognized character in action: U+{ord(letter):04X}{sign}")

    def _consume_pattern(self, pattern: re.Pattern[str]) -> str:
        match = pattern.match(self._text, self._at)
        assert match is not None
        self._at = match.end()
        return match[0]

    def _parse_identifier(self, word: str) -> None:
        if word in ("true", "false"):
            self._steps.append(partial(jsonpath_steps.evaluate_scalar_literal, word == "true"))
        elif word in ("range", "end"):
            self._keyword = word
        else:
            self._steps.append(partial(jsonpath_steps.reject_unknown_identifier, f"unrecognized identifier {word}"))

    def _parse_field(self) -> Step:
        name = self._consume_pattern(_NAME)
        if name == "*":
            return jsonpath_steps.select_wildcard
        select = jsonpath_steps.select_field if self._allows_missing_keys else jsonpath_steps.select_required_field
        return partial(select, name.replace("\\", ""))

    def _parse_quoted_string(self) -> str:
        if _TEXT.match(self._text, self._at) is None:
            raise JsonpathSyntaxError("unterminated quoted string")
        return _unquote_string(self._consume_pattern(_TEXT))

    def _parse_subscript(self) -> list[Step]:
        end = self._text.find("]", self._at)
        inner = self._text[self._at + 1 : end]
        if end < 0 or "\n" in inner:
            raise JsonpathSyntaxError("unterminated array")
        self._at = end + 1
        if "," in inner:
            parts = [self._parse_subexpression(f"[{part.strip(' ')}]") for part in inner.split(",")]
            return [partial(jsonpath_steps.select_union, parts)]
        if match := re.fullmatch("'([^']*)'", inner):  # As upstream: dots within the quotes also separate names.
            return list(self._parse_subexpression(f".{match[1]}"))
        return [_parse_slice(":" if inner == "*" else inner)]

    def _parse_filter(self) -> Step:
        start, quote, is_closed = self._at + 3, "", False
        for at in range(start, len(self._text)):
            letter = self._text[at]
            if letter == "\n":
                break
            if letter in "\"'" and not quote:
                quote = letter
            elif letter == quote and self._text[at - 1] != "\\":
                is_closed = True
            elif letter == ")" and is_closed == bool(quote):
                if not self._text.startswith("]", at + 1):
                    raise JsonpathSyntaxError("unclosed array expect ]")
                self._at = at + 2
                return self._parse_condition(self._text[start:at])
        raise JsonpathSyntaxError("unterminated filter")

    def _parse_condition(self, text: str) -> Step:
        match = _COMPARISON.fullmatch(text)
        if match is None:
            return partial(
                jsonpath_steps.filter_items, partial(jsonpath_steps.field_exists, self._parse_subexpression(text))
            )
        return partial(
            jsonpath_steps.filter_items,
            partial(
                jsonpath_steps.compare_operands,
                self._parse_subexpression(match[1]),
                match[2],
                self._parse_subexpression(match[3]),
            ),
        )


def _parse_number(text: str) -> int | float:
    try:
        return float(text) if "." in text else int(text)
    except ValueError:
        raise JsonpathSyntaxError(f"cannot parse number {text}") from None


def _parse_slice(text: str) -> Step:
    match = _SLICE.fullmatch(text)
    if match is None:
        raise JsonpathSyntaxError(f"invalid array index {text}")
    for number in filter(None, match.groups()):
        if number == "-" or len(number) > 20 or not -_INT_MAX <= int(number) < _INT_MAX:
            raise JsonpathSyntaxError(f"array index {number} is not a number")
    start, end, stride = (int(number) if number else None for number in match.groups())
    if match[2] is None:  # a single item, by default the first
        return partial(jsonpath_steps.select_slice, start or 0, (start or 0) + 1 or None, stride)
    return partial(jsonpath_steps.select_slice, start or 0, end, stride)


def _unquote_string(text: str) -> str:
    quote, inner = text[0], text[1:-1]

    def letter(match: re.Match[str]) -> str:
        simple, byte, *code_points, octal, quoted, other = match.groups()
        if simple:
            return _LETTERS[simple]
        if quoted == quote:
            return quote
        if other is not None or quoted:
            raise JsonpathSyntaxError(f"unquote string {text} error invalid syntax")
        return chr(int(octal, 8) if octal else int(byte or code_points[0] or code_points[1], 16))

    return _ESCAPE.sub(letter, inner)
