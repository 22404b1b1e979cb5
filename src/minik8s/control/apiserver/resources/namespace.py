"""Namespace: a scope for names. When it is deleted, a controller first deletes the objects in it.

Defines its defaults, validation and table columns.
"""

from minik8s.api import core_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_name_error
from minik8s.api.validation_causes import invalid
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.objectmeta import validate_finalizer
from minik8s.control.apiserver.table_columns import AGE, NAME, Column

FINALIZER = "kubernetes"  # removed by the namespace controller when the namespace is empty
NAME_LABEL = "kubernetes.io/metadata.name"


def _prepare_for_create(namespace: Document) -> None:
    _set_defaults(namespace)  # A generated name is only known now.
    finalizers = namespace["spec"].setdefault("finalizers", [])
    if FINALIZER not in finalizers:
        finalizers.append(FINALIZER)


def _prepare_for_update(new: Document, old: Document) -> None:
    # As kube-apiserver: only namespaces/finalize changes spec.finalizers.
    new["spec"] = old.get("spec", {})


def _set_defaults(namespace: Document) -> None:
    namespace.setdefault("spec", {})
    if name := namespace["metadata"].get("name"):
        namespace["metadata"].setdefault("labels", {})[NAME_LABEL] = name


def _default_status(new: Document, old: Document) -> None:
    new["status"] = {"phase": "Active"} | new.get("status", {})
    new["metadata"]["labels"] = new["metadata"].get("labels", {}) | {NAME_LABEL: new["metadata"]["name"]}


def _spec_finalizers(namespace: Document) -> list[str]:
    return namespace.get("spec", {}).get("finalizers") or []


def _mark_as_terminating(namespace: Document) -> None:
    namespace["metadata"].pop("deletionGracePeriodSeconds", None)  # As upstream: namespaces have no grace period.
    namespace.setdefault("status", {})["phase"] = "Terminating"


def _validate(namespace: Document) -> list[Cause]:
    return [
        cause for finalizer in _spec_finalizers(namespace) for cause in validate_finalizer(finalizer, "spec.finalizers")
    ]


def _validate_status(new: Document, old: Document) -> list[Cause]:
    """Returns an error if the phase does not match the deletionTimestamp."""
    phase = new.get("status", {}).get("phase", "Active")
    if "deletionTimestamp" in new["metadata"] and phase != "Terminating":
        return [invalid("status.Phase", phase, "may only be 'Terminating' if `deletionTimestamp` is not empty")]
    if "deletionTimestamp" not in new["metadata"] and phase != "Active":
        return [invalid("status.Phase", phase, "may only be 'Active' if `deletionTimestamp` is empty")]
    return []


def _selectable_fields(namespace: Document) -> dict[str, str]:
    return {"status.phase": namespace.get("status", {}).get("phase", "")}


NAMESPACES = Resource(
    core_v1.NAMESPACES,
    returns_deleted=True,
    short_names=("ns",),
    subresources=("finalize", "status"),
    columns=(NAME, Column("Status", description="Active, or Terminating while it is emptied."), AGE),
    cells=lambda namespace, now_s: [namespace.get("status", {}).get("phase", "")],
    default=_set_defaults,
    first_status={"phase": "Active"},
    on_create=_prepare_for_create,
    on_update=_prepare_for_update,
    validate=_validate,
    validate_status=_validate_status,
    validate_name=dns_label_name_error,
    fields=_selectable_fields,
    has_generation=False,
    allows_delete_collection=False,  # as upstream, because it would delete everything
    default_status=_default_status,
    spec_finalizers=_spec_finalizers,
    on_terminate=_mark_as_terminating,
)
