"""The methods that `KeyVersion` has in the releases in which it is a named tuple."""

from functools import partialmethod
from types import ModuleType

from msgspec.structs import asdict, astuple, replace


def add_old_methods(module: ModuleType) -> None:
    """Lets programs unpack, index and copy a `KeyVersion` as a named tuple."""
    owner = module.KeyVersion
    methods: dict[str, object] = {
        "__iter__": lambda self: iter(astuple(self)),
        "__getitem__": lambda self, index: astuple(self)[index],
        "__len__": lambda self: len(self.__struct_fields__),
        "__bool__": True.__bool__,  # Each `if record:` of the store would otherwise run `__len__`, which is slower.
        "_fields": owner.__struct_fields__,
        "_make": staticmethod(lambda values: owner(*values)),
        "_asdict": partialmethod(asdict),
        "_replace": partialmethod(replace),
    }
    for name, method in methods.items():
        setattr(owner, name, method)
