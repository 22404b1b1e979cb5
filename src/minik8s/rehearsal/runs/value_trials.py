"""Renders a chart with other values, asks the API server about its objects, and checks that they fit each other."""

import json
import re
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from minik8s.install.errors import InstallError
from minik8s.install.helm_charts import HelmRelease, is_refusal_by_chart, render_templates
from minik8s.install.manifest_lookup import CRD, api_group_of
from minik8s.rehearsal.errors import RehearsalError
from minik8s.rehearsal.observation.cluster_state import Document, reference_to
from minik8s.rehearsal.runs.rehearsed_cluster import RehearsedCluster
from minik8s.rehearsal.setup.chart import FieldPath, HelmChart, fields_of
from minik8s.rehearsal.setup.value_variants import Values, nested
from minik8s.rehearsal.setup.versions import ServedKinds, is_custom_group, is_test, with_namespace
from minik8s.rehearsal.verdict.failed_actions import shorten
from minik8s.rehearsal.verdict.problems import Problem, ProblemKind
from minik8s.rehearsal.verdict.wiring import SourceWiring

_INVALID = (400, 422)
"""Other refusals depend on the objects that exist, and a dry run creates none."""
_NOT_IN_SCHEMA = "failed to create typed patch object"  # A server-side apply says this with the status 500.
_LACKS_VALUE = re.compile(
    r'Required value|Forbidden|Invalid value: (""|0|null)|omits key field|error calling|at <|may not be empty'
)
_WRONG_FORM = re.compile(r"error converting YAML to JSON|field not declared in schema|unknown field")
_POSITION = re.compile(r"line \d+|\[\d+\]")


class ValueFault(NamedTuple):
    """Something that fails with some values."""

    kind: ProblemKind | None  # None: it may be completed from outside of the chart
    effect: str
    cause: str
    template: str = ""

    @property
    def identity(self) -> str:
        """What stays the same when other values add lines and items."""
        return _POSITION.sub("", f"{self.effect} {self.cause}")

    @property
    def lacks_value(self) -> bool:
        """Whether Helm or the API server complain of something that a further value may settle."""
        return bool(_LACKS_VALUE.search(self.cause))

    @property
    def is_misplaced(self) -> bool:
        """Whether a template puts its text where it does not belong."""
        return bool(_WRONG_FORM.search(self.cause))


class ValueTrials:
    """Tries values in a fork without the source. Nothing is stored."""

    def __init__(self, cluster: RehearsedCluster, chart: HelmChart, served: ServedKinds) -> None:
        self._cluster, self._chart, self._served = cluster, chart, served
        self._responses: dict[str, tuple[int, Document]] = {}
        self._results: dict[str, list[ValueFault] | None] = {}

    def faults(self, values: Values) -> list[ValueFault] | None:
        """Return what fails if these values are added to the user's; None if the chart itself refuses them."""
        key = repr(sorted(values.items()))
        if key not in self._results:
            try:
                self._results[key] = [*self._check(self._render(self._chart.release, values))]
            except InstallError as error:
                cause = " ".join(str(error).split("Error: ", 1)[-1].split())
                fault = ValueFault(ProblemKind.REFUSED, "the chart does not render", cause)
                self._results[key] = None if is_refusal_by_chart(error) else [fault]
        return self._results[key]

    def shrink(self, values: Values, fault: ValueFault) -> Values:
        """Return only the values without which a fault does not occur."""
        size = len(values)
        while size > 1:
            paths, size = [*values], (size + 1) // 2
            for start in range(0, len(paths), size):
                rest = {path: value for path, value in values.items() if path not in paths[start : start + size]}
                if any(other.identity == fault.identity for other in self.faults(rest) or ()):
                    values = rest
        return values

    def stable_fields(self, values: Values) -> dict[FieldPath, Any] | None:
        """Return what the chart renders with these values in place of the user's; None if it does not render."""
        flags = [flag for flag in self._chart.release.flags if not flag.startswith("--set")]
        try:
            rendered = self._render(replace(self._chart.release, values=(), set_values=(), flags=flags), values)
        except InstallError:
            return None
        fields = fields_of(document for _, document in rendered)
        return {path: value for path, value in fields.items() if path not in self._chart.random_fields}

    def _render(self, release: HelmRelease, values: Values) -> list[tuple[str, Document]]:
        self._cluster.observer.raise_if_cancelled()
        with tempfile.NamedTemporaryFile("w", prefix="minik8s-", suffix=".yaml", encoding="utf-8") as file:
            json.dump(nested(values), file, ensure_ascii=False)
            file.flush()
            return render_templates(self._chart.path, replace(release, values=[*release.values, Path(file.name)]))

    def _check(self, rendered: list[tuple[str, Document]]) -> Iterator[ValueFault]:
        accepted, templates, is_whole = [], {}, True
        for template, original in rendered:
            version, kind = original["apiVersion"], original["kind"]
            if kind == CRD or is_test(original):
                continue
            document = original | {"metadata": {"name": ""} | (original.get("metadata") or {})}
            if not (resource := self._served.get((version, kind))):
                if is_custom_group(api_group_of(document)):
                    accepted.append({"apiVersion": version, "kind": kind, "metadata": {"name": ""}})
                else:
                    yield ValueFault(None, f"the chart needs {kind} in {version}", "this cluster does not serve it")
                continue
            document = with_namespace(document, self._chart.release.namespace, resource)
            status, response = self._dry_run(document)
            if status < 300:
                accepted.append(response)
                templates[reference_to(response)] = template
            elif status in _INVALID or _NOT_IN_SCHEMA in str(response.get("message")):
                is_whole, effect = False, f"the API server refuses {reference_to(document)}"
                yield ValueFault(ProblemKind.REFUSED, effect, shorten(str(response.get("message"))), template)
            elif status >= 500:
                raise RehearsalError(f"{reference_to(document)} cannot be checked: {response.get('message')}")
        for found in SourceWiring(accepted, self._cluster.state).check() if is_whole else ():
            if isinstance(found, Problem):
                yield ValueFault(found.kind, found.effect, found.explanation.cause, templates[found.subject])
            else:
                yield ValueFault(None, f"{found.subject} is incomplete", found.detail)

    def _dry_run(self, document: Document) -> tuple[int, Document]:
        if (key := repr(document)) not in self._responses:
            self._responses[key] = self._cluster.writer.dry_run(document, is_applied=not self._chart.is_for_helm_3)
        return self._responses[key]
