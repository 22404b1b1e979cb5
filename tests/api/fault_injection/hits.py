"""Passes a request by the active faults, as an API server does."""

from minik8s.api.fault_injection.fault_files import ActiveFaultsDirectory
from minik8s.api.fault_injection.faults import Fault
from minik8s.api.request import Request


def faults_that_hit(directory: ActiveFaultsDirectory, request: Request, user: str) -> list[Fault]:
    active = directory.read_active_faults()
    return [entry.fault for entry in active if entry.record_and_decide_injection(request, user, "")]
