# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
class Info(Model, kw_only=True):
    buildDate: str
    compiler: str
    gitCommit: str
    gitTreeState: str
    gitVersion: str
    goVersion: str
    major: str
    minor: str
    platform: str
    emulationMajor: str | None = None
    emulationMinor: str | None = None
    minCompatibilityMajor: str | None = None
    minCompatibilityMinor: str | None = None
