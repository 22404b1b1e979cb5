"""The values that a chart offers: its switches, and examples for its empty values."""

import json
import re
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from minik8s.install.helm_charts import find_helm, render_templates
from minik8s.install.render_programs import run_renderer
from minik8s.kubectl.connection.yaml_text import load_yaml
from minik8s.rehearsal.observation.cluster_state import Document
from minik8s.rehearsal.setup.chart import FieldPath, HelmChart, leaves

Values = dict[FieldPath, Any]
"""Single values by their paths."""
_PAIRS = {"example.com/first": "one", "example.com/second": "two"}  # Wrong indentation only shows in a second line.
_LINUX = {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "In", "values": ["linux"]}]}
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_NODE_AFFINITY = {_REQUIRED: {"nodeSelectorTerms": [_LINUX]}}
_POD_AFFINITY = {_REQUIRED: [{"topologyKey": "example.com/rack"}]}
_SPREAD = {"maxSkew": 1, "topologyKey": "example.com/rack", "whenUnsatisfiable": "ScheduleAnyway"}
_EXAMPLES: Mapping[str, Any] = {
    **dict.fromkeys(("annotations", "labels", "nodeSelector"), _PAIRS),
    **dict.fromkeys(("priorityClassName", "runtimeClassName", "schedulerName", "ingressClassName"), "example"),
    **dict.fromkeys(("storageClass", "storageClassName", "nameOverride", "fullnameOverride"), "example"),
    "affinity": {"nodeAffinity": _NODE_AFFINITY},
    "nodeAffinity": _NODE_AFFINITY,
    **dict.fromkeys(("podAffinity", "antiAffinity"), _POD_AFFINITY),
    "tolerations": [{"key": "example.com/pool", "operator": "Exists"}],
    "topologySpreadConstraints": [_SPREAD | {"labelSelector": {"matchLabels": _PAIRS}}],
    "resources": {"requests": {"cpu": "100m", "memory": "1Gi"}, "limits": {"memory": "1Gi"}},
    "securityContext": {"runAsUser": 1000, "runAsGroup": 1000},
    "hostAliases": [{"ip": "192.0.2.1", "hostnames": ["example.com"]}],
    "dnsConfig": {"options": [{"name": "ndots", "value": "2"}]},
    "lifecycle": {"preStop": {"exec": {"command": ["sleep", "1"]}}},
    "loadBalancerSourceRanges": ["192.0.2.0/25", "192.0.2.128/25"],
    "externalIPs": ["192.0.2.1", "192.0.2.2"],
    "imagePullSecrets": [{"name": "first"}, {"name": "second"}],
    "args": ["--first", "--second"],
    "env": [{"name": "EXAMPLE", "value": "one"}],
    "envFrom": [{"configMapRef": {"name": "example", "optional": True}}],
    "volumes": [{"name": "example", "emptyDir": {}}],
    "initContainers": [{"name": "example-init", "image": "example.com/example:1"}],
    "containers": [{"name": "example", "image": "example.com/example:1"}],
}
"""The name of a field → a valid value. It also fits the names that end with it, such as `podLabels`."""
_SECURITY_FIELDS = ("privileged", "allowPrivilegeEscalation", "readOnlyRootFilesystem", "runAsNonRoot", "hostUsers")
_WORD_START = re.compile(r"^|(?=[A-Z])")
_ECHO = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {values: {{ toJson .Values | toJson }} } }"


def default_values(chart: HelmChart) -> Values:
    """Return the contents of a chart's values.yaml. Raises InstallError."""
    line = [find_helm(chart.path), "show", "values", str(chart.path.absolute())]
    return dict(leaves(load_yaml(run_renderer(chart.path, line))))


def values_of_user(chart: HelmChart) -> Values:
    """Return the values of the command line, as Helm merges them. Raises InstallError."""
    if not chart.release.value_flags:
        return {}
    with tempfile.TemporaryDirectory(prefix="minik8s-") as name:
        Path(name, "templates").mkdir()
        Path(name, "Chart.yaml").write_text("{apiVersion: v2, name: echo, version: 1.0.0}")
        Path(name, "templates/values.yaml").write_text(f"# YAML\n{_ECHO}")
        ((_, document),) = render_templates(Path(name), chart.release)
    return dict(leaves(json.loads(document["data"]["values"])))


def switches(defaults: Values, chosen: Values) -> Iterator[Values]:
    """Yield a variant for each Boolean that the user has not `chosen`.

    The fields of a securityContext are passed on as they are, and Kubernetes refuses some of their combinations.
    """
    for path, value in defaults.items():
        if isinstance(value, bool) and path not in chosen and path[-1] not in _SECURITY_FIELDS:
            yield _enabling(path, defaults, chosen) | {path: not value}


def examples(defaults: Values, chosen: Values) -> Iterator[Values]:
    """Yield a variant for each empty value that has the name and the type of a field of Kubernetes."""
    for path, value in defaults.items():
        endings = [path[-1][match.start() :] for match in _WORD_START.finditer(path[-1])]
        example = next(filter(None, (_EXAMPLES.get(name[:1].lower() + name[1:]) for name in endings)), None)
        is_chosen = any(other[: len(path)] == path for other in chosen)
        if example and value in (None, type(example)()) and not is_chosen:
            yield _enabling(path, defaults, chosen) | {path: example}


def nested(values: Values) -> Document:
    """Return the contents of a file with these values."""
    root: Document = {}
    for path, value in values.items():
        parent = root
        for key in path[:-1]:
            parent = parent.setdefault(key, {})
        parent[path[-1]] = value
    return root


def _enabling(path: FieldPath, defaults: Values, chosen: Values) -> Values:
    """Return the switches of the sections around a value that are off."""
    around = [(*path[:depth], "enabled") for depth in range(len(path))]
    return {switch: True for switch in around if defaults.get(switch) is False and switch not in chosen}
