"""Delays running the `__init__` of a Python package until its first attribute is used, to speed up imports.

The command `minik8s` and the supervisor call this for lightkube, of which they only use the models. That saves each of
them 0.14 s of CPU time: with `lazy_trust_store`, a tenth of the start of a small cluster. Other programs never call it.
"""

import sys
import threading
from importlib.util import find_spec, module_from_spec
from types import ModuleType
from typing import Any

_running = threading.RLock()


class _LazyPackage(ModuleType):
    """A package that runs its `__init__` when a missing attribute is read, then becomes a normal module."""

    def __getattr__(self, name: str) -> Any:
        spec = self.__spec__
        assert spec and spec.loader
        # Other threads wait until it is complete. Modules that it imports may look up names that it defines later.
        with _running:
            if type(self) is _LazyPackage and not spec.loader_state:
                spec.loader_state = "running"
                try:
                    spec.loader.exec_module(self)
                    self.__class__ = ModuleType  # type: ignore[assignment]
                finally:
                    spec.loader_state = None
        return ModuleType.__getattribute__(self, name)


def defer_package_init(name: str) -> None:
    """Makes `import NAME.below` skip the package's own `__init__` until it is needed. Ignores imported packages."""
    if name not in sys.modules and (spec := find_spec(name)):
        module = module_from_spec(spec)
        module.__class__ = _LazyPackage
        sys.modules[name] = module
