"""PriorityLevelConfiguration: how many requests of a priority level may run, and how others are queued.

Defines its defaults, validation and table columns. Applied by `fairness`.
"""

from math import ceil, log2
from typing import Any

from minik8s.api import flowcontrol_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import validate_one_of
from minik8s.control.apiserver.resource import CLIENT_METADATA, Resource
from minik8s.control.apiserver.rules.conditions import validate_condition_types
from minik8s.control.apiserver.table_columns import AGE, NAME, NONE, Column

_QUEUES_MAX = 10_000_000
_HASH_BITS_MAX = 60  # the number of hash bits for shuffle sharding


def _set_defaults(level: Document) -> None:
    spec = level.setdefault("spec", {})
    if (limited := spec.get("limited")) is not None:
        limited.setdefault("nominalConcurrencyShares", 30)
        limited.setdefault("lendablePercent", 0)
        if (queuing := limited.get("limitResponse", {}).get("queuing")) is not None:
            for field, value in (("queues", 64), ("handSize", 8), ("queueLengthLimit", 50)):
                queuing[field] = queuing.get(field) or value
    if (exempt := spec.get("exempt")) is not None:
        exempt.setdefault("nominalConcurrencyShares", 0)
        exempt.setdefault("lendablePercent", 0)


def _validate(level: Document) -> list[Cause]:
    spec = level["spec"]
    level_type = spec.get("type", "")
    causes = []
    if (level["metadata"].get("name") == "exempt") != (level_type == "Exempt"):
        causes.append(invalid("spec.type", level_type, "must be 'Exempt' if and only if `name` is 'exempt'"))
    if level_type == "Exempt":
        return causes + _validate_exempt_spec(spec)
    if level_type == "Limited":
        return causes + _validate_limited_spec(spec)
    return causes + validate_one_of("spec.type", level_type, ("Exempt", "Limited"))


def _validate_exempt_spec(spec: Document) -> list[Cause]:
    causes = []
    if spec.get("limited") is not None:
        causes.append(forbidden("spec.limited", "must be nil if the type is not Limited"))
    if (exempt := spec.get("exempt")) is not None:
        causes += _validate_shares(exempt, "spec.exempt")
    return causes


def _validate_limited_spec(spec: Document) -> list[Cause]:
    causes = []
    if spec.get("exempt") is not None:
        causes.append(forbidden("spec.exempt", "must be nil if the type is Limited"))
    limited = spec.get("limited")
    if limited is None:
        return [*causes, required("spec.limited", "must not be empty when type is Limited")]

    causes += _validate_shares(limited, "spec.limited")
    causes += _validate_limit_response(limited.get("limitResponse", {}), "spec.limited.limitResponse")
    if (borrowing_percent := limited.get("borrowingLimitPercent", 0)) < 0:
        why = "if specified, must be a non-negative integer"
        causes.append(invalid("spec.limited.borrowingLimitPercent", borrowing_percent, why))
    return causes


def _validate_shares(settings: Document, path: str) -> list[Cause]:
    shares = settings["nominalConcurrencyShares"]
    lendable = settings["lendablePercent"]
    causes = []
    if shares < 0:
        causes.append(invalid(f"{path}.nominalConcurrencyShares", shares, "must be a non-negative integer"))
    if not 0 <= lendable <= 100:
        causes.append(invalid(f"{path}.lendablePercent", lendable, "must be between 0 and 100, inclusive"))
    return causes


def _validate_limit_response(response: Document, path: str) -> list[Cause]:
    """Returns errors for limitResponse: whether excess requests are queued or rejected."""
    response_type = response.get("type", "")
    queuing = response.get("queuing")
    if response_type == "Reject":
        why = "must be nil if limited.limitResponse.type is not Limited"
        return [] if queuing is None else [forbidden(f"{path}.queuing", why)]
    if response_type != "Queue":
        return validate_one_of(f"{path}.type", response_type, ("Queue", "Reject"))
    if queuing is None:
        return [required(f"{path}.queuing", "must not be empty if limited.limitResponse.type is Limited")]
    return _validate_queuing(queuing, f"{path}.queuing")


def _validate_queuing(queuing: Document, path: str) -> list[Cause]:
    queues = queuing["queues"]
    hand_size = queuing["handSize"]
    causes = [
        invalid(f"{path}.{field}", queuing[field], "must be positive")
        for field in ("queueLengthLimit", "queues", "handSize")
        if queuing[field] <= 0
    ]
    if queues > _QUEUES_MAX:
        causes.append(invalid(f"{path}.queues", queues, f"must not be greater than {_QUEUES_MAX}"))
    if hand_size > queues:
        causes.append(invalid(f"{path}.handSize", hand_size, f"should not be greater than queues ({queues})"))
    elif hand_size > 0 and ceil(log2(queues) * hand_size) > _HASH_BITS_MAX:
        why = f"required entropy bits of deckSize {queues} and handSize {hand_size} should not be greater than"
        causes.append(invalid(f"{path}.handSize", hand_size, f"{why} {_HASH_BITS_MAX}"))
    return causes


def _validate_status(new: Document, old: Document) -> list[Cause]:
    return validate_condition_types(new.get("status", {}).get("conditions", ()), "status.conditions")


def _table_cells(level: Document, now_s: float) -> list[Any]:
    spec = level.get("spec", {})
    shares = (spec.get("limited") or spec.get("exempt") or {}).get("nominalConcurrencyShares", NONE)
    queuing = spec.get("limited", {}).get("limitResponse", {}).get("queuing", {})
    sizes = [queuing.get(field, NONE) for field in ("queues", "handSize", "queueLengthLimit")]
    return [spec.get("type", ""), shares, *sizes]


PRIORITYLEVELCONFIGURATIONS = Resource(
    flowcontrol_v1.PRIORITYLEVELCONFIGURATIONS,
    subresources=("status",),
    columns=(
        NAME,
        Column("Type", description="Whether requests of the level are limited."),
        Column("NominalConcurrencyShares", description="Its part of what may run at a time."),
        Column("Queues", description="How many queues there are."),
        Column("HandSize", description="How many of them a flow may use."),
        Column("QueueLengthLimit", description="How many requests may wait in one."),
        AGE,
    ),
    cells=_table_cells,
    default=_set_defaults,
    validate=_validate,
    validate_status=_validate_status,
    kept_by_status=CLIENT_METADATA,
)
