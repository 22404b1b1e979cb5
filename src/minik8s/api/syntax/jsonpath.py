"""Kubernetes' JSONPath templates: text with `{actions}`. Pure.

`{.items[*].metadata.name}`, `{.a['b','c']}`, `{.a[0:2]}`, `{..a}`, `{.a[?(@.type=="Ready")]}`, and
`{range .items[*]}{.name}{"\n"}{end}`. kubectl renders templates; the API server evaluates the printer columns and
selectable fields of custom resources. Fields that do not exist are left out, unless `allows_missing_keys` is false.
"""

from collections.abc import Iterator
from functools import lru_cache, partial
from typing import Any

import msgspec

from minik8s.api.encoding.go_format import encode_go_json, format_go_value
from minik8s.api.syntax.jsonpath_forms import JsonpathSyntaxError, StepBuilder, scan_forms
from minik8s.api.syntax.jsonpath_steps import ALL, JsonpathLookupError, Steps, TooManyValues, fail, follow

__all__ = ["JsonpathLookupError", "JsonpathSyntaxError", "TemplateAction", "find", "format_value", "parse"]


class TemplateAction(msgspec.Struct, frozen=True):
    """One action of a template (the expression between braces), or the text before it."""

    steps: Steps
    keyword: str = ""  # "range" begins a loop, "end" ends it
    body_length: int = 0  # the number of actions in a loop, with its end; 0 if it has no end


@lru_cache(maxsize=512)
def parse(template: str, most: int = ALL, *, allows_missing_keys: bool = True) -> tuple[TemplateAction, ...]:
    """Parses a template into actions. `most` limits the number of values that each step may return.

    Raises JsonpathSyntaxError with upstream's message.
    """
    actions = list(_split_actions(template, StepBuilder(most, allows_missing_keys)))
    open_loops = []
    for position, action in enumerate(actions):
        if action.keyword == "range":
            open_loops.append(position)
        elif action.keyword == "end" and open_loops:
            start = open_loops.pop()
            actions[start] = TemplateAction(actions[start].steps, "range", position - start)
        elif action.keyword == "end":
            actions[position] = TemplateAction((partial(fail, "not in range, nothing to end"),), "end")
    return tuple(actions)


def find(template: str, document: Any, most: int = ALL, *, allows_missing_keys: bool = True) -> list[list[Any]]:
    """Returns the values that each action of a template selects, in the order of the document.

    `most` limits the number of values of a step. Each step can multiply the values of the previous one, so callers
    set a limit for paths that users provide. Raises JsonpathSyntaxError and JsonpathLookupError.
    """
    actions = parse(template, most, allows_missing_keys=allows_missing_keys)
    if len(actions) == 1 and not actions[0].keyword:  # Most templates are a single path.
        return [follow(actions[0].steps, [document])]

    results = []
    iterations = 0
    # A stack of what remains to be done: the position of an action, its current value, and whether its output counts.
    pending = [(0, document, True)]
    while pending:
        position, current, is_shown = pending.pop()
        if position == len(actions):
            continue
        action = actions[position]
        values = follow(action.steps, [current])
        if action.keyword != "end":
            pending.append((position + 1 + action.body_length, current, is_shown))
        if is_shown and not action.keyword:
            results.append(values)
        elif action.keyword == "range":
            pending += [(position + 1, value, is_shown) for value in reversed(values)]
            if action.body_length and not values:  # kubectl also reports the mistakes in a loop without elements.
                pending.append((position + 1, None, False))
            iterations += len(values)
            if iterations > most * len(actions):  # Nested loops multiply, as steps do.
                raise TooManyValues(f"more than {most} values")
    return results


def format_value(value: Any) -> str:
    """Formats a value as templates print it."""
    if value is None:
        return "null"
    return encode_go_json(value) if isinstance(value, dict | list) else format_go_value(value)


def _split_actions(template: str, builder: StepBuilder) -> Iterator[TemplateAction]:
    """Yields the actions of a template in order. The text between two pairs of braces is an action, too."""
    position = 0
    while (brace := template.find("{", position)) >= 0:
        yield from _plain_text(template[position:brace])
        keyword = ""
        steps = []
        for form in scan_forms(template, brace + 1):
            position = form.end()
            if form["word"] in ("range", "end"):
                keyword = form["word"]
            elif not form["close"]:
                steps.append(builder.build(form))
        yield TemplateAction(tuple(steps), keyword)
    yield from _plain_text(template[position:])


def _plain_text(text: str) -> list[TemplateAction]:
    """Returns an action that selects the text itself, or no action for an empty text."""
    return [TemplateAction((lambda _: [text],))] if text else []
