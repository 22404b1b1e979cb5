"""Which kinds of other projects an operator's roles name, and where their definitions come from."""

import json
from pathlib import Path

import pytest

from minik8s.tools.install.foreign_kinds import ForeignResource, foreign_definitions, foreign_resources
from minik8s.tools.install.installation_plan import plan_installation
from minik8s.tools.install.manifest_lookup import Document
from minik8s.tools.install.stand_ins import describe_definition, operator_deployment, schemaless_definition

MONITORS = ForeignResource("monitoring.example.com", "servicemonitors")
SYMBOLS = (
    "example.com/prometheus/apis/monitoring/v1.(*ServiceMonitorList)",
    "example.com/prometheus/apis/monitoring/v1.(*PrometheusList)",
    "example.com/other/apis/v2.(*ServiceMonitorList)",
    "k8s.io/api/monitoring/v1.(*AlarmList)",
)


def summary(definitions: list[Document]) -> list[str]:
    specs = [each["spec"] for each in definitions]
    return [" ".join([*each["names"].values(), *(one["name"] for one in each["versions"])]) for each in specs]


def test_foreign_resources_are_those_in_bound_roles_whose_api_groups_are_not_served() -> None:
    account, binding, deployment = operator_deployment("default")
    binding["roleRef"]["name"] = "own"
    groups = ["", "networking.k8s.io", "shop.example", "metrics.k8s.io", "route.openshift.io", "cert-manager.io"]
    roles = [
        {"apiVersion": binding["apiVersion"], "kind": "ClusterRole", "metadata": {"name": name}, "rules": [rule]}
        for name, rule in {
            "own": {"apiGroups": groups, "resources": ["things", "things/status"]},
            "unbound": {"apiGroups": ["other.example"], "resources": ["things"]},
        }.items()
    ]
    own = schemaless_definition("shop.example", "Cart", "carts", ["v1"])
    found = foreign_resources(plan_installation([own, account, binding, deployment, *roles], [["operator"]]))
    assert [(*each, each.marks_platform) for each in found] == [
        ("cert-manager.io", "things", False),
        ("route.openshift.io", "things", True),
    ]


@pytest.mark.parametrize(
    ("plural", "expected"),
    [
        ("servicemonitors", ["ServiceMonitor servicemonitors v1"]),
        ("*", ["Prometheus prometheuses v1", "ServiceMonitor servicemonitors v1"]),
        ("podmonitors", []),
    ],
)
def test_kind_and_version_are_read_from_the_symbols_of_a_go_binary(
    tmp_path: Path, plural: str, expected: list[str]
) -> None:
    program = tmp_path / "manager"
    program.write_bytes(b"\x7fELF\0" + "".join(f"{each}.DeepCopyObject\0" for each in SYMBOLS).encode())
    assert summary(foreign_definitions(tmp_path, [MONITORS._replace(plural=plural)], [str(program)])) == expected


@pytest.mark.parametrize(
    "source",
    [
        'body = {"apiVersion": "monitoring.example.com/v1beta1", "kind": "ServiceMonitor"}',
        'GroupVersionKind{\nGroup: "monitoring.example.com",\nVersion: "v1beta1",\nKind: "ServiceMonitor"}',
    ],
)
def test_kind_and_version_are_read_from_the_source_code(tmp_path: Path, source: str) -> None:
    (tmp_path / "main.py").write_text(source)
    assert summary(foreign_definitions(tmp_path, [MONITORS], ["missing"])) == ["ServiceMonitor servicemonitors v1beta1"]


def test_a_definition_in_the_repository_is_preferred_and_loses_its_webhook(tmp_path: Path) -> None:
    real = schemaless_definition(MONITORS.group, "ServiceMonitor", MONITORS.plural, ["v3"])
    real["spec"]["versions"][0]["schema"] = {"openAPIV3Schema": {"type": "object", "properties": {}}}
    real["spec"]["conversion"] = {"strategy": "Webhook"}
    (tmp_path / "vendor").mkdir()
    (tmp_path / "vendor/crd.json").write_text(json.dumps(real))
    (tmp_path / "main.py").write_text("monitoring.example.com/v1 ServiceMonitor")
    (found,) = foreign_definitions(tmp_path, [MONITORS], [])
    assert describe_definition(found) == "ServiceMonitor of monitoring.example.com, with the repository's CRD"
    assert "conversion" not in found["spec"]
