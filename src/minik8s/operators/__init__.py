"""Runs your own controller as a program: `run_controller`, and the names with which you describe its kind."""

from minik8s.api.errors import StatusError
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import ObjectMeta
from minik8s.client.controller import ReconcileError
from minik8s.operators.program import run_controller
from minik8s.operators.reconciliation import Reconciliation

__all__ = ["Kind", "ObjectMeta", "ReconcileError", "Reconciliation", "StatusError", "run_controller"]
