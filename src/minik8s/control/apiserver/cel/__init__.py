"""An implementation of the Common Expression Language (CEL), with Kubernetes' function libraries.

`compile(source, declarations) -> Program`, `Program.evaluate(bindings, budget) -> value`; both raise CelError.
`compile_without_type_check` compiles expressions that have been validated before. `checker.check_expression` returns
the types in an expression.
"""

from minik8s.control.apiserver.cel.errors import CelError, CostBudget, CostExceeded
from minik8s.control.apiserver.cel.program import Program, compile, compile_without_type_check
from minik8s.control.apiserver.cel.types import DYN, CelType

__all__ = [
    "DYN",
    "CelError",
    "CelType",
    "CostBudget",
    "CostExceeded",
    "Program",
    "compile",
    "compile_without_type_check",
]
