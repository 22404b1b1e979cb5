"""Builds seccomp filters, which are programs in classic BPF, for containers that no OCI runtime starts. Pure.

libseccomp would do that, but a machine may lack it. A filter refuses all calls of 32-bit programs.
"""

import errno
import struct
from collections.abc import Iterable, Iterator, Sequence

from minik8s.api.documents import Document
from minik8s.node.runtime.engines.system_call_numbers import ARCHITECTURES, system_call_numbers

Instruction = tuple[int, int, int, int]  # the code, the jumps after a true and after a false comparison, and a value
CallRule = tuple[str, Sequence[Instruction]]  # a call and its checks; if these do not return, the next rule applies

ALL_BITS = 0xFFFFFFFF

# <linux/bpf_common.h>, <linux/seccomp.h>
_LOAD = 0x20
_AND = 0x54
_IF_EQUAL = 0x15
_IF_ABOVE = 0x25
_IF_AT_LEAST = 0x35
_RETURN = 0x06
_FAIL = 0x00050000
# Offsets in `struct seccomp_data`.
_CALL = 0
_MACHINE = 4
_ARGUMENTS = 16
_X32_CALLS = 0x40000000

ALLOW = (_RETURN, 0, 0, 0x7FFF0000)
REFUSE = (_RETURN, 0, 0, _FAIL | errno.EPERM)
UNKNOWN = (_RETURN, 0, 0, _FAIL | errno.ENOSYS)


def compile_rules(machine: str, rules: Iterable[CallRule], otherwise: Sequence[Instruction] = (ALLOW,)) -> bytes:
    """Returns a filter for one of ARCHITECTURES. It leaves out the rules for calls that the machine does not have."""
    numbers = system_call_numbers(machine)
    program = [(_LOAD, 0, 0, _MACHINE), (_IF_EQUAL, 1, 0, ARCHITECTURES[machine]), UNKNOWN]
    program += [(_LOAD, 0, 0, _CALL), (_IF_AT_LEAST, 0, 1, _X32_CALLS), UNKNOWN]
    for name, checks in rules:
        if name in numbers:
            program += [(_LOAD, 0, 0, _CALL), (_IF_EQUAL, 0, len(checks), numbers[name]), *checks]
    return b"".join(struct.pack("=HBBI", *instruction) for instruction in (*program, *otherwise))


def compile_profile(machine: str, profile: Document) -> bytes:
    """Returns the filter for a profile of oci/seccomp.py. As with runc, calls that are newer than it seem unknown."""
    rules = list(_profile_rules(profile))
    numbers = system_call_numbers(machine)
    newest = max(numbers.get(name, 0) for name, _ in rules)
    return compile_rules(machine, rules, [(_LOAD, 0, 0, _CALL), (_IF_ABOVE, 0, 1, newest), UNKNOWN, REFUSE])


def if_argument(position: int, value: int, *, mask: int = ALL_BITS) -> list[Instruction]:
    """Returns instructions that skip the next one unless the lower half of the argument has this value."""
    return [(_LOAD, 0, 0, _ARGUMENTS + 8 * position), (_AND, 0, 0, mask), (_IF_EQUAL, 0, 1, value)]


def unless_zero(position: int, *, is_upper_half: bool = False) -> list[Instruction]:
    """Returns instructions that skip the next one if a half of the argument is 0."""
    return [(_LOAD, 0, 0, _ARGUMENTS + 8 * position + (4 if is_upper_half else 0)), (_IF_EQUAL, 1, 0, 0)]


def _profile_rules(profile: Document) -> Iterator[CallRule]:
    for rule in profile["syscalls"]:
        action = ALLOW if rule["action"] == "SCMP_ACT_ALLOW" else (_RETURN, 0, 0, _FAIL | rule["errnoRet"])
        checks = _if_condition(*rule["args"]) if rule.get("args") else []
        for name in rule["names"]:
            yield name, [*checks, action]


def _if_condition(condition: Document) -> list[Instruction]:
    position, value = condition["index"], condition["value"]
    load = (_LOAD, 0, 0, _ARGUMENTS + 8 * position)
    return {
        "SCMP_CMP_EQ": if_argument(position, value),
        "SCMP_CMP_MASKED_EQ": if_argument(position, condition.get("valueTwo", 0), mask=value),
        "SCMP_CMP_LT": [load, (_IF_AT_LEAST, 1, 0, value)],
        "SCMP_CMP_GT": [load, (_IF_ABOVE, 0, 1, value)],
    }[condition["op"]]
