"""PodTemplate: a pod template as an object of its own. Defines its defaults, validation and table columns."""

from typing import Any

from minik8s.api import core_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.selectors import format_labels
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.podtemplate import default_template, validate_template
from minik8s.control.apiserver.rules.podwarnings import make_template_warnings_hook
from minik8s.control.apiserver.table_columns import NAME, Column, template_columns


def _validate(podtemplate: Document) -> list[Cause]:
    return validate_template(podtemplate["template"], "template")


def _table_cells(podtemplate: Document, now_s: float) -> list[Any]:
    return [format_labels(podtemplate.get("template", {}).get("metadata", {}).get("labels", {}))]


PODTEMPLATES = Resource(
    core_v1.PODTEMPLATES,
    returns_deleted=True,
    columns=(
        NAME,
        *template_columns("template", priority=0),
        Column("Pod Labels", description="Labels that pods made of it have."),
    ),
    cells=_table_cells,
    default=default_template,
    validate=_validate,
    warn=make_template_warnings_hook("template"),
)
