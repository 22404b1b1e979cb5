# Written by scripts/gen-stubs. Do not edit.
from typing import Literal
from msgspec import Struct
class Model(Struct):
    def __bool__(self) -> Literal[True]: ...
