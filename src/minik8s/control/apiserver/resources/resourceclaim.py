"""ResourceClaim: a request for devices, for one or several pods. The scheduler allocates them.

Defines its defaults, validation and table columns.
"""

from functools import partial
from typing import Any

from minik8s.api import resource_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import (
    validate_immutable,
    validate_immutable_spec,
    validate_one_of,
)
from minik8s.control.apiserver.resource import CLIENT_METADATA, Resource
from minik8s.control.apiserver.rules.affinity import validate_node_selector
from minik8s.control.apiserver.rules.conditions import validate_conditions
from minik8s.control.apiserver.rules.deviceclaim import (
    ITEMS_MAX,
    default_device_requests,
    request_names,
    validate_device_requests,
    validate_request_config,
    validate_request_reference,
)
from minik8s.control.apiserver.rules.devicenames import (
    validate_binding_conditions,
    validate_dns_label_name,
    validate_driver_name,
    validate_pool_name,
    validate_unique_items,
    validate_unique_keys,
)
from minik8s.control.apiserver.table_columns import AGE, NAME, Column
from minik8s.kit.data.json_tree import to_hashable

_CONSUMERS_MAX = 256
_CONFIGS_MAX = 64
_NOT_ALLOCATED = "may not be specified when `allocated` is not set"
_NO_NEW_CONSUMERS = "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set"


def _set_defaults(claim: Document) -> None:
    default_device_requests(claim.setdefault("spec", {}))


def _validate(claim: Document) -> list[Cause]:
    return validate_device_requests(claim["spec"], "spec")


def _prepare_status(new: Document, old: Document) -> None:
    """Removes the status of devices that are no longer allocated, as upstream."""
    status = new.get("status", {})
    if "devices" not in status:
        return
    released = _allocated_device_ids(old.get("status", {})) - _allocated_device_ids(status)
    status["devices"] = [device for device in status["devices"] if to_hashable(_device_id(device)) not in released]
    if not status["devices"]:
        del status["devices"]


def _allocated_device_ids(status: Document) -> set[Any]:
    results = (status.get("allocation") or {}).get("devices", {}).get("results", ())
    return {to_hashable(_device_id(result)) for result in results}


def _device_id(device: Document) -> dict[str, str]:
    """Returns what identifies a device, in the form in which error messages show it."""
    return {
        "Driver": device.get("driver", ""),
        "Pool": device.get("pool", ""),
        "Device": device.get("device", ""),
        "ShareID": device.get("shareID", ""),
    }


def _validate_status(new: Document, old: Document) -> list[Cause]:
    status = new.get("status", {})
    old_status = old.get("status", {})
    consumers = status.get("reservedFor") or []
    causes = validate_unique_items(
        consumers,
        _CONSUMERS_MAX,
        _validate_consumer,
        "status.reservedFor",
        key=lambda consumer: consumer.get("uid", ""),
    )
    causes += _validate_device_statuses(status)

    if consumers and "allocation" not in status:
        causes.append(forbidden("status.reservedFor", _NOT_ALLOCATED))
    elif new["metadata"].get("deletionTimestamp") and _has_new_consumers(consumers, old_status):
        causes.append(forbidden("status.reservedFor", _NO_NEW_CONSUMERS))

    # An allocation is validated when it is first set. Afterwards it can only be removed.
    allocation = status.get("allocation")
    if allocation is not None and "allocation" in old_status:
        causes += validate_immutable("status.allocation", allocation, old_status["allocation"])
    elif allocation is not None:
        causes += _validate_allocation(allocation, request_names(new["spec"]), "status.allocation")
    return causes


def _validate_consumer(consumer: Document, path: str) -> list[Cause]:
    return [required(f"{path}.{field}") for field in ("resource", "name", "uid") if not consumer.get(field)]


def _has_new_consumers(consumers: list[Document], old_status: Document) -> bool:
    old_consumers = {to_hashable(consumer) for consumer in old_status.get("reservedFor") or ()}
    return any(to_hashable(consumer) not in old_consumers for consumer in consumers)


def _validate_device_statuses(status: Document) -> list[Cause]:
    devices = status.get("devices") or []
    allocated = _allocated_device_ids(status)
    causes = []
    for index, device in enumerate(devices):
        path = f"status.devices[{index}]"
        causes += _validate_device_reference(device, path)
        if to_hashable(_device_id(device)) not in allocated:
            causes.append(invalid(path, _device_id(device), "must be an allocated device in the claim"))
        causes += validate_conditions(device.get("conditions") or [], f"{path}.conditions")
    return causes + validate_unique_keys([_device_id(device) for device in devices], "status.devices")


def _validate_device_reference(device: Document, path: str) -> list[Cause]:
    causes = validate_driver_name(device.get("driver", ""), f"{path}.driver")
    causes += validate_pool_name(device.get("pool", ""), f"{path}.pool")
    causes += validate_dns_label_name(device.get("device", ""), f"{path}.device")
    return causes


def _validate_allocation(allocation: Document, requests: set[str], path: str) -> list[Cause]:
    """Returns errors for a new allocation. `requests` has the names of the claim's requests."""
    devices = allocation.get("devices") or {}
    results = devices.get("results") or []
    configs = devices.get("config") or []
    causes = validate_unique_items(results, ITEMS_MAX, partial(_validate_result, requests), f"{path}.devices.results")
    causes += validate_unique_items(
        configs, _CONFIGS_MAX, partial(_validate_config, requests), f"{path}.devices.config"
    )
    if "nodeSelector" in allocation:
        causes += validate_node_selector(allocation["nodeSelector"], f"{path}.nodeSelector")
    return causes


def _validate_result(requests: set[str], result: Document, path: str) -> list[Cause]:
    causes = validate_request_reference(result.get("request", ""), requests, f"{path}.request")
    causes += _validate_device_reference(result, path)
    conditions = result.get("bindingConditions") or []
    failures = result.get("bindingFailureConditions") or []
    return causes + validate_binding_conditions(conditions, failures, path)


def _validate_config(requests: set[str], config: Document, path: str) -> list[Cause]:
    if source := config.get("source"):
        causes = validate_one_of(f"{path}.source", source, ("FromClaim", "FromClass"))
    else:
        causes = [required(f"{path}.source")]
    return causes + validate_request_config(requests, config, path)


def _table_cells(claim: Document, now_s: float) -> list[Any]:
    status = claim.get("status", {})
    words = ["deleted"] if claim["metadata"].get("deletionTimestamp") else []
    if "allocation" in status:
        words.append("allocated")
    if status.get("reservedFor"):
        words.append("reserved")
    if "allocation" not in status:
        words.append("pending")
    return [",".join(words)]


RESOURCECLAIMS = Resource(
    resource_v1.RESOURCECLAIMS,
    returns_deleted=True,
    subresources=("status",),
    columns=(NAME, Column("State", description="Whether it is allocated, and reserved."), AGE),
    cells=_table_cells,
    default=_set_defaults,
    validate=_validate,
    validate_update=validate_immutable_spec,
    prepare_status=_prepare_status,
    validate_status=_validate_status,
    has_generation=False,
    kept_by_status=CLIENT_METADATA,
)
