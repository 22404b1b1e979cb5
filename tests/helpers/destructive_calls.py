"""Finds the destructive calls in a module, and the rows that the controllers' design page has for them.

A call or row is named by its module and function, as `pod_gc.reconcile`. `test_tidy` compares both.
"""

import ast
import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

PAGE = Path(__file__).resolve().parents[2] / "src/minik8s/control/controllers/DESIGN.md"
FOLDERS = (
    "control/controllers/",
    "control/cloud/",
    "control/scheduler/",
    "control/csi/",
    "node/kubelet/",
    "node/simulation/",
)

_CALLS = re.compile(
    r"""Victim(\.\w+)?
    | (.*\.)?_?(client|writes|writer)\.delete
    | (.*\.)?(delete_collection|finalize|delete_route|ensure_load_balancer_deleted)
    | csi\.(Delete\w+|ControllerUnpublishVolume)Request""",
    re.VERBOSE,
)
_LISTS = ("finalizers", "ownerReferences")
_BINDINGS = ("claimRef", "allocation")


def rows() -> Counter[str]:
    """How often the first column of the table names each function."""
    section = PAGE.read_text().partition("## Destructive actions")[2].partition("\n## ")[0]
    first_cells = [line.split("|")[1] for line in section.splitlines() if line.startswith("| `")]
    return Counter(re.findall(r"`(\w+\.\w+)`", " ".join(first_cells)))


def rows_needed(module: str, tree: ast.Module) -> Counter[str]:
    """The rows that each function needs: one for each destructive call, or one if it only builds such a patch."""
    needed: Counter[str] = Counter()
    for function in _outer_functions(tree):
        nodes = list(ast.walk(function))
        if count := sum(map(_is_destructive_call, nodes)) or int(any(map(_is_releasing_patch, nodes))):
            needed[f"{module}.{function.name}"] += count
    return needed


def _outer_functions(parent: ast.Module | ast.ClassDef) -> Iterator[ast.FunctionDef | ast.AsyncFunctionDef]:
    for node in parent.body:
        if isinstance(node, ast.ClassDef):
            yield from _outer_functions(node)
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            yield node


def _is_destructive_call(node: ast.AST) -> bool:
    if not isinstance(node, ast.Call):
        return False
    callee = ast.unparse(node.func)
    if callee.endswith("create_subresource"):
        return any(isinstance(argument, ast.Constant) and argument.value == "eviction" for argument in node.args)
    return _CALLS.fullmatch(callee) is not None


def _is_releasing_patch(node: ast.AST) -> bool:
    """Whether a dictionary can take away a finalizer, an owner or a binding. A list that is written out only adds."""
    if not isinstance(node, ast.Dict):
        return False
    for key, value in zip(node.keys, node.values, strict=True):
        field = key.value if isinstance(key, ast.Constant) else None
        if field == "$deleteFromPrimitiveList/finalizers":
            return True
        if field in _LISTS and not isinstance(value, ast.List):
            return True
        if field in _BINDINGS and isinstance(value, ast.Constant) and value.value is None:
            return True
    return False
