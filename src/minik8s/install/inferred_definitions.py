"""Finds the CustomResourceDefinitions of an operator that neither has them as manifests nor creates them itself.

They may be templates of a chart that cannot be rendered, or of Ansible. If they are in another repository, the
handlers of kopf still name the resources.
"""

import ast
import re
import warnings
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from minik8s.api.documents import Document
from minik8s.install.manifest_lookup import CRD
from minik8s.install.repository_files import own_texts
from minik8s.install.samples import MANIFEST_ENDINGS, parse_objects
from minik8s.install.stand_ins import plural_forms, schemaless_definition

_HANDLERS = ("create", "update", "event")
_VERSION = re.compile(r"v\d+((alpha|beta)\d+)?")
_OWN_GROUP = re.compile(r"[a-z0-9-]+(\.[a-z0-9-]+)+(?<!\.k8s\.io)")


def infer_definitions(root: Path) -> list[Document]:
    """Return the definitions in a repository's templates, or else one without a schema for each resource of kopf."""
    found = [*_definitions_in_templates(root)] or [*_definitions_for_handlers(root)]
    return [*{each["metadata"]["name"]: each for each in reversed(found)}.values()][::-1]


def _definitions_in_templates(root: Path) -> Iterator[Document]:
    for _, text in own_texts(root, (*MANIFEST_ENDINGS, ".j2")):
        if f"kind: {CRD}" not in text:
            continue
        objects = parse_objects("\n".join(line for line in text.split("\n") if "{{" not in line and "{%" not in line))
        templates = [each for each in objects if isinstance(each.get("objects"), list)]  # as in OpenShift
        for each in (*objects, *(one for template in templates for one in template["objects"])):
            with suppress(KeyError, TypeError):
                if (
                    each["kind"] == CRD
                    and each["spec"]["names"]["kind"]
                    and _OWN_GROUP.fullmatch(each["spec"]["group"])
                ):
                    name = f"{each['spec']['names']['plural']}.{each['spec']['group']}"
                    yield each | {"metadata": {"name": name}}


def _definitions_for_handlers(root: Path) -> Iterator[Document]:
    modules = []
    for _, text in own_texts(root, (".py",)):
        with suppress(SyntaxError, ValueError, RecursionError, MemoryError), warnings.catch_warnings(action="ignore"):
            modules.append(ast.parse(text))
    constants = {
        target.id: node.value.value
        for module in modules
        for node in module.body
        if isinstance(node, ast.Assign) and isinstance(node.value, ast.Constant)
        for target in node.targets
        if isinstance(target, ast.Name)
    }
    kinds = [
        each for _, text in own_texts(root, (*MANIFEST_ENDINGS, ".md")) for each in re.findall(r"kind: (\w+)", text)
    ]
    for call in (node for module in modules for node in ast.walk(module) if isinstance(node, ast.Call)):
        if _is_handler(call):
            words = [*_resource_words(call, constants)]
            if len(words) == 3 and _OWN_GROUP.fullmatch(words[0]) and _VERSION.fullmatch(words[1]):
                group, version, plural = words
                guess = plural.removesuffix("s").capitalize()
                kind = next((each for each in kinds if plural in plural_forms(each)), guess)
                yield schemaless_definition(group, kind, plural, [version])


def _is_handler(call: ast.Call) -> bool:
    match call.func:
        case ast.Attribute(ast.Attribute(ast.Name("kopf"), "on"), cause):
            return cause in _HANDLERS
    return False


def _resource_words(call: ast.Call, constants: Mapping[str, object]) -> Iterator[str]:
    """Yield the group, the version and the plural that a decorator names, as far as they are constants."""
    named = {each.arg: each.value for each in call.keywords}
    for node in (*call.args, *(named[each] for each in ("group", "version", "plural") if each in named)):
        value = node.value if isinstance(node, ast.Constant) else constants.get(ast.unparse(node).rpartition(".")[2])
        yield from value.split("/") if isinstance(value, str) else ()
