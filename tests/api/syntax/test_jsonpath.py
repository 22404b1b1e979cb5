"""JSONPath, held against what k8s.io/client-go/util/jsonpath answers."""

import pytest

from minik8s.api.syntax.jsonpath import JsonpathLookupError, JsonpathSyntaxError, find, format_value

LIST = {
    "kind": "List",
    "n": None,
    "f": 0.5,
    "big": 100000000.5,
    "big2": 1e21,
    "i": 7,
    "s": "ab<c&é",
    "t": True,
    "e": {},
    "el": [],
    "deep": {"a": {"a": {"a": 1}}},
    "items": [
        {"name": "a", "ready": True, "ports": [80, 81], "labels": {"x.y/z": "1"}, "size": 3, "r": 1.5},
        {"name": "b", "ready": False, "ports": [], "labels": {}, "size": 5, "opt": 1},
    ],
}


def render(template: str, document: object) -> str:
    return "".join(" ".join(map(format_value, values)) for values in find(template, document))


@pytest.mark.parametrize(
    ("template", "text"),
    [
        ("{.kind}", "List"),
        ("{.items[*].name}", "a b"),
        ("{.items[0].ports}", "[80,81]"),
        ("{.items[-1].name}", "b"),
        ("{.items[1:].name}", "b"),
        ("{.items[-2:-1].name}", "a"),
        ("{.items[::2].name}", "a"),
        ("{.items[].name}", "a"),
        ("{.items[1,0].name}", "b a"),
        ("{.items[*]['name','size']}", "a b 3 5"),
        (r"{.items[0].labels.x\.y/z}", "1"),
        ("{.items[0].labels['x.y/z']}", ""),
        (r"{.items[0].labels['x\.y/z']}", "1"),
        ('{.items[?(@.name=="b")].size}', "5"),
        ("{.items[?(@.size>=3)].name}", "a b"),
        ("{.items[?(@.ready!=true)].name}", "b"),
        ("{.items[?(@.r==1.5)].name}", "a"),
        ("{.items[?(@.opt)].name}", "b"),
        ('{.items[?(@.name in "a")].name}', "a b"),
        ("{.items[?(@.size==3)].ports[?(@>80)]}", "81"),
        ("{..name}", "a b"),
        ("{.deep..a..a}", '{"a":1} 1 1'),
        ("{.kind.*}", "76 105 115 116"),
        ("{.nope.nope}", ""),
        ("{.n}", "null"),
        ("{.n.x}", ""),
        ("{.f} {.i} {.t} {.e} {.el} {.big} {.big2}", "0.5 7 true {} [] 1.000000005e+08 1e+21"),
        ("{.s}", "ab<c&é"),
        ("{.}", ""),
        ("{ .kind }", "List"),
        ("{.items[*] 5}", "5 5"),
        (r"""{"a"} {'b'} {"a\tb"} {'a\'b'} {"a\"b"} {"\x41\u00e9\101"}""", "a b a\tb a'b a\"b AéA"),
        ("{.kind}}", "List}"),
        (r'{range .items[*]}{.name}{"\t"}{range .ports[*]}<{@}>{end}{"\n"}{end}', "a\t<80><81>\nb\t\n"),
        ("{range .items[*]}{.name},", "a,b,,"),
        ("{range .nope[*]}{.name},{end}x", "x"),
        ("{range .items}{.name}{end}", ""),
        ("{range .items[?(@.size>3)]}{.name} {end}{.kind}", "b List"),
    ],
)
def test_jsonpath_templates_render_the_expected_text(template, text):
    assert render(template, LIST) == text


@pytest.mark.parametrize(
    ("template", "why"),
    [
        ('{.items[0].labels["x.y/z"]}', 'invalid array index "x.y/z"'),
        ("{.items[0", "unterminated array"),
        ("{.items[x]}", "invalid array index x"),
        ("{.items[-].name}", "array index - is not a number"),
        ('{.items[?(@.name=="b")', "unclosed array expect ]"),
        ('{.items[?(@.name=="b"].size}', "unterminated filter"),
        ("{..*}", "unrecognized character in action: U+002A '*'"),
        ("{....a}", "invalid multiple recursive descent"),
        (r'{"\q"}', r'unquote string "\q" error invalid syntax'),
        ('{"abc}', "unterminated quoted string"),
        ("{.items[0].name,.items[1].name}", "unrecognized character in action: U+002C ','"),
        ("{1.5.5}", "cannot parse number 1.5.5"),
        ("{", "unclosed action"),
        ("{#}", "unrecognized character in action: U+0023 '#'"),
    ],
)
def test_invalid_template_is_rejected_with_upstream_messages(template, why):
    with pytest.raises(JsonpathSyntaxError) as refused:
        render(template, LIST)
    assert str(refused.value) == why


@pytest.mark.parametrize(
    ("template", "why"),
    [
        ("{.items[9].name}", "array index out of bounds: index 9, length 2"),
        ("{.items[0:9].name}", "array index out of bounds: index 8, length 2"),
        ("{.items[1:0].name}", "starting index 1 is greater than ending index 0"),
        ("{.items[::0].name}", "step must be > 0"),
        ("{.kind[0]}", "string is not array or slice"),
        ("{.e[0]}", "map[string]interface {} is not array or slice"),
        ("{..[0]}", "map[string]interface {} is not array or slice"),
        ("{.kind[?(@.a==1)]}", "List is not array or slice and cannot be filtered"),
        ("{.items[?(@.r==1)].name}", "incompatible types for comparison"),
        ('{.items[?(@.labels=="x")].name}', "invalid type for comparison"),
        ("{.items[?(@.ready<true)].size}", "invalid type for comparison"),
        ("{.items[?(@.ports[*]==80)].name}", "can only compare one element at a time"),
        ("{.items[?(@.name=@.name)].name}", "unrecognized filter operator ="),
        ("{end}", "not in range, nothing to end"),
        ("{range .nope[*]}{foo}{end}", "unrecognized identifier foo"),
        ("{foo}", "unrecognized identifier foo"),
    ],
)
def test_template_that_does_not_match_the_document_is_an_error(template, why):
    with pytest.raises(JsonpathLookupError) as caught:
        render(template, LIST)
    assert str(caught.value) == why


def test_each_jsonpath_expression_in_a_template_returns_a_separate_result_list():
    assert find("{.items[*].name}{.nope} {.kind}", LIST) == [["a", "b"], [], [" "], ["List"]]


@pytest.mark.parametrize("path", ["..a" * 20, "['a','a']" * 30])
def test_jsonpath_with_exponentially_many_results_fails_at_the_result_limit(path):
    document: dict = {}
    for _ in range(100):
        document = {"a": document, "b": 1}
    with pytest.raises(JsonpathLookupError, match="more than 1000 values"):
        find(f"{{{path}}}", document, 1000)


def test_loops_nest_to_any_depth():
    assert render("{range @}" * 2000 + "{.i}" + "{end}" * 2000, LIST) == "7"


def test_nested_loops_fail_at_the_result_limit():
    with pytest.raises(JsonpathLookupError, match="more than 10 values"):
        find("{range @}" * 60, LIST, 10)


def test_a_quote_after_a_backslash_never_ends_a_string():
    with pytest.raises(JsonpathSyntaxError, match="unterminated quoted string"):
        render(r'{"a\\"}', LIST)
