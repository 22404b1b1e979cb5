"""The errors with which injected faults refuse a request, or end a watch. Pure."""

from collections.abc import Callable

from minik8s.api import errors
from minik8s.api.errors import StatusError
from minik8s.api.fault_injection.faults import Fault
from minik8s.api.request import Request
from minik8s.control.apiserver.fairness.max_in_flight import too_many_requests


class DropConnection(Exception):
    """The connection to the client must be closed without a response."""


def _throttling_error(request: Request, fault: Fault) -> StatusError:
    error = too_many_requests()
    error.retry_after_s = max(1, round(fault.delay_s))
    return error


def _admission_error(request: Request, fault: Fault) -> StatusError:
    why = "exceeded quota: injected-fault"
    if request.verb.startswith("delete"):  # No quota refuses a deletion.
        why = "ValidatingAdmissionPolicy 'injected-fault' with binding 'injected-fault' denied request"
    return errors.forbidden(request.resource, request.group, request.name, why)


REFUSALS: dict[str, Callable[[Request, Fault], StatusError | DropConnection]] = {
    "conflict": lambda request, fault: errors.conflict(request.resource, request.group, request.name),
    "throttled": _throttling_error,
    "forbidden": _admission_error,
    "error": lambda request, fault: errors.internal("etcdserver: request timed out"),
    "unavailable": lambda request, fault: errors.service_unavailable(
        "the server is currently unable to handle the request", retry_after_s=0
    ),
    "cut": lambda request, fault: DropConnection(),
}
"""Kind of fault → the error that it raises in place of the response."""
