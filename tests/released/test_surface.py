"""What a release offered is there in every later one: commands, flags, and the public Python API.

`scripts/record-release` writes `surface-N.txt` for the Nth release: commands, flags, classes, functions, their
arguments, and the methods and attributes of classes. Old names of all of these may stand for new ones
(minik8s.old_names). A corrected wrong result is no break; a missing name or argument is.
"""

import dataclasses
import functools
import importlib
import inspect
import pkgutil
import re
from pathlib import Path

import click
import msgspec
import pytest

from minik8s.api.apps_v1 import ReplicaSet, ReplicaSetSpec
from minik8s.api.meta_v1 import LabelSelector, ObjectMeta
from minik8s.api.request import Request
from minik8s.cli.main import main

pytestmark = pytest.mark.filterwarnings("ignore:.* is deprecated:DeprecationWarning")

HERE = Path(__file__).parent
LINES = sorted({line for file in HERE.glob("surface-*.txt") for line in file.read_text().splitlines()})


def offered(kind: str) -> list[str]:
    return [line.removeprefix(f"{kind} ") for line in LINES if line.startswith(f"{kind} ")]


@functools.cache
def command(words: str) -> click.Command | None:
    found: click.Command | None = main
    for word in words.split()[1:]:  # The first is the program.
        if not isinstance(found, click.Group):
            return None
        found = found.get_command(click.Context(found), word)
    return found


def flags(words: str) -> set[str]:
    """The options of a command, and its arguments as `<name>`: by the name that people see, too."""
    found = command(words)
    names: set[str] = set()
    for each in found.params if found else ():
        if isinstance(each, click.Argument):
            names |= {f"<{each.name}>", f"<{(each.metavar or '').strip('[]').lower()}>"}
        else:
            names |= {*each.opts, *each.secondary_opts}
    return names


def is_there(name: str) -> bool:
    """Whether a dotted name leads to something, or to an attribute that only instances have."""
    try:
        pkgutil.resolve_name(name)
    except (ImportError, AttributeError):
        owner, _, attribute = name.rpartition(".")
        found = pkgutil.resolve_name(owner)
        return inspect.isclass(found) and attribute in instance_attributes(found)
    return True


@functools.cache
def instance_attributes(owner: type) -> set[str]:
    """The annotated attributes of a class, and those that its methods set."""
    classes = [each for each in owner.__mro__ if each.__module__.startswith("minik8s.")]
    annotated = {name for each in owner.__mro__ for name in inspect.get_annotations(each)}
    return annotated.union(*(re.findall(r"\bself\.(\w+)(?=[^=\n]* = )", inspect.getsource(each)) for each in classes))


def accepted_arguments(name: str) -> set[str]:
    function = pkgutil.resolve_name(name)
    return {*inspect.signature(function).parameters, *getattr(function, "old_arguments", ())}


def test_released_cli_commands_and_flags_still_exist() -> None:
    assert [words for words in offered("command") if command(words) is None] == []
    assert [line for line in offered("flag") if line.rpartition(" ")[2] not in flags(line.rpartition(" ")[0])] == []


def test_released_python_api_names_and_arguments_still_exist() -> None:
    assert [name for name in offered("name") if not is_there(name)] == []
    lost = []
    for line in offered("argument"):
        name, _, argument = line.removesuffix(")").partition("(")
        if argument.lstrip("*") not in accepted_arguments(name):
            lost.append(line)
    assert lost == []


def test_old_method_and_argument_names_still_work_as_aliases() -> None:
    failures = importlib.import_module("minik8s.kubectl.failures")
    assert failures.Failure("no such file").told() == "error: no such file"
    # The method of the subclass is called, although only the base class has the old name.
    missing = failures.StatusFailure({"reason": "NotFound", "message": "gone"})
    assert missing.told() == "Error from server (NotFound): gone"
    plan = pkgutil.resolve_name("minik8s.control.controllers.replicaset:plan")
    replicaset = ReplicaSet(metadata=ObjectMeta(name="a"), spec=ReplicaSetSpec(selector=LabelSelector(), replicas=0))
    assert plan(replicaset, [], related=[], condemned=["uid"], now_s=0.0) == plan(replicaset, [], related=[], now_s=0.0)
    with pytest.raises(TypeError, match="unexpected keyword argument 'doomed'"):
        plan(replicaset, [], related=[], doomed=[], now_s=0.0)


def test_constructor_accepts_the_old_name_of_an_argument() -> None:
    read_index = pkgutil.resolve_name("minik8s.store.raft.read_index:ReadIndex")
    reads = read_index(None, None, None, None, hurry=print)
    assert isinstance(reads, read_index)
    assert reads.replicate_now is print


def test_released_dataclasses_still_support_replace_and_asdict() -> None:
    assert [name for name in offered("dataclass") if not dataclasses.is_dataclass(pkgutil.resolve_name(name))] == []
    request = dataclasses.replace(Request("get", "", "v1", "pods"), name="a")
    assert request == Request("get", "", "v1", "pods", name="a")
    assert dataclasses.asdict(request) == msgspec.structs.asdict(request)


def test_python_api_page_lists_every_name_that_a_release_listed() -> None:
    page = (HERE.parent.parent / "docs/python-api.md").read_text()
    assert offered("listed")
    assert [name for name in offered("listed") if f"`{name}`" not in page] == []
