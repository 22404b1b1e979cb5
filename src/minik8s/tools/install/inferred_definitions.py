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
from minik8s.tools.install.manifest_lookup import CRD
from minik8s.tools.install.repository_files import own_texts
from minik8s.tools.install.samples import MANIFEST_ENDINGS, parse_objects
from minik8s.tools.install.stand_ins import plural_forms, schemaless_definition

_HANDLERS = ("create", "update", "event")
_VERSION = re.compile(r"v\d+((alpha|beta)\d+)?")
_OWN_GROUP = re.compile(r"[a-z0-9-]+(\.[a-z0-9-]+)+(?<!\.k8s\.io)")  # example.com, but not apps or storage.k8s.io


def infer_definitions(root: Path) -> list[Document]:
    """Return the definitions in a repository's templates, or else one without a schema for each resource of kopf."""
    definitions = list(_definitions_in_templates(root)) or list(_definitions_for_handlers(root))
    # Of those with the same name, the first one counts.
    by_name = {definition["metadata"]["name"]: definition for definition in reversed(definitions)}
    return list(reversed(by_name.values()))


def _definitions_in_templates(root: Path) -> Iterator[Document]:
    for _, text in own_texts(root, (*MANIFEST_ENDINGS, ".j2")):
        if f"kind: {CRD}" not in text:
            continue
        plain_lines = [line for line in text.split("\n") if "{{" not in line and "{%" not in line]
        objects = parse_objects("\n".join(plain_lines))
        for template in list(objects):
            if isinstance(template.get("objects"), list):  # as in OpenShift
                objects += template["objects"]
        for document in objects:
            with suppress(KeyError, TypeError):
                spec = document["spec"]
                if document["kind"] == CRD and spec["names"]["kind"] and _OWN_GROUP.fullmatch(spec["group"]):
                    yield document | {"metadata": {"name": f"{spec['names']['plural']}.{spec['group']}"}}


def _definitions_for_handlers(root: Path) -> Iterator[Document]:
    constants: dict[str, object] = {}
    handlers = []
    for _, text in own_texts(root, (".py",)):
        with suppress(SyntaxError, ValueError, RecursionError, MemoryError), warnings.catch_warnings(action="ignore"):
            module = ast.parse(text)
            constants |= _constants_of(module)
            handlers += [node for node in ast.walk(module) if isinstance(node, ast.Call) and _is_handler(node)]

    kinds = []
    for _, text in own_texts(root, (*MANIFEST_ENDINGS, ".md")):
        kinds += re.findall(r"kind: (\w+)", text)

    for handler in handlers:
        match [*_resource_words(handler, constants)]:
            case [group, version, plural] if _OWN_GROUP.fullmatch(group) and _VERSION.fullmatch(version):
                guess = plural.removesuffix("s").capitalize()  # A handler does not name the kind, but a sample may.
                kind = next((name for name in kinds if plural in plural_forms(name)), guess)
                yield schemaless_definition(group, kind, plural, [version])


def _constants_of(module: ast.Module) -> dict[str, object]:
    constants: dict[str, object] = {}
    for node in module.body:
        if isinstance(node, ast.Assign) and isinstance(node.value, ast.Constant):
            constants |= {target.id: node.value.value for target in node.targets if isinstance(target, ast.Name)}
    return constants


def _is_handler(call: ast.Call) -> bool:
    """Whether a call is a decorator such as `kopf.on.create(…)`."""
    match call.func:
        case ast.Attribute(ast.Attribute(ast.Name("kopf"), "on"), cause):
            return cause in _HANDLERS
    return False


def _resource_words(call: ast.Call, constants: Mapping[str, object]) -> Iterator[str]:
    """Yield the group, the version and the plural that a decorator names, as far as they are constants."""
    keywords = {keyword.arg: keyword.value for keyword in call.keywords}
    for node in call.args + [keywords[name] for name in ("group", "version", "plural") if name in keywords]:
        name = ast.unparse(node).rpartition(".")[2]  # GROUP, also for `settings.GROUP`
        value = node.value if isinstance(node, ast.Constant) else constants.get(name)
        if isinstance(value, str):
            yield from value.split("/")  # One argument may be "example.com/v1".
