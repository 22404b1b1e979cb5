"""ControllerRevision: an earlier pod template of a StatefulSet or DaemonSet, for rollbacks.

Defines its validation and table columns.
"""

from minik8s.api import apps_v1
from minik8s.api.documents import Document, controller_of
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import required
from minik8s.control.apiserver.bodies.validation_causes import validate_immutable, validate_non_negative
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.table_columns import AGE, NAME, NONE, Column


def _validate(revision: Document) -> list[Cause]:
    return validate_non_negative("revision", revision.get("revision", 0))


def _validate_create(revision: Document) -> list[Cause]:
    data = revision.get("data")
    if data is None:
        return [required("data", "data is mandatory")]
    return [] if isinstance(data, dict) else [required("data", "data must be a valid JSON object")]


def _validate_update(new: Document, old: Document) -> list[Cause]:
    return validate_immutable("data", new.get("data"), old.get("data"))


def _controller_cell(revision: Document) -> str:
    """Returns the table cell with the owner: `statefulset.apps/web`."""
    owner = controller_of(revision)
    if owner is None:
        return NONE
    group = owner.get("apiVersion", "").rpartition("/")[0]
    kind = owner.get("kind", "").lower()
    return f"{kind}.{group}/{owner.get('name', '')}" if group else f"{kind}/{owner.get('name', '')}"


CONTROLLERREVISIONS = Resource(
    apps_v1.CONTROLLERREVISIONS,
    columns=(
        NAME,
        Column("Controller", description="Whose revision it is."),
        Column("Revision", description="The number of the revision."),
        AGE,
    ),
    cells=lambda revision, now_s: [_controller_cell(revision), revision.get("revision", 0)],
    validate=_validate,
    validate_create=_validate_create,
    validate_update=_validate_update,
    has_generation=False,
)
