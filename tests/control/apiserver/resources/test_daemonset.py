"""DaemonSets: how they are updated, and how they count their templates."""

import pytest

from tests.control.apiserver.resources.kinds import (
    META,
    created,
    status_update_faults,
    update_faults,
    updated,
    validation_errors,
)
from tests.control.apiserver.seeds import SEEDS, seed


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            seed("DaemonSet", updateStrategy={"rollingUpdate": {"maxUnavailable": 0}}),
            ["spec.updateStrategy.rollingUpdate.maxUnavailable: Required value: cannot be 0 when maxSurge is 0"],
        ),
        (
            seed("DaemonSet", selector=None, updateStrategy={"type": "Often"}),
            [
                'spec.template.metadata.labels: Invalid value: {"app":"web"}: `selector` does not '
                "match template `labels`",
                'spec.updateStrategy: Unsupported value: {"type":"Often"}: supported values: '
                '"RollingUpdate", "OnDelete"',
            ],
        ),
        (seed("DaemonSet", selector={}), ["spec.selector: Invalid value: {}: empty selector is invalid for daemonset"]),
        (
            seed("DaemonSet", selector={"matchExpressions": [{"key": "a b", "operator": "In", "values": ["-"]}]}),
            [
                'spec.selector.matchExpressions[0].key: Invalid value: "a b": name part must consist '
                "of alphanumeric characters, '-', '_' or '.', and must start and end with an "
                "alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for "
                "validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')",
                'spec.selector.matchExpressions[0].values[0]: Invalid value: "-": a valid label must '
                "be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must "
                "start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or "
                "'12345', regex used for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')",
            ],
        ),
    ],
)
def test_validation_errors_match_upstream(document, expected):
    assert validation_errors("DaemonSet", document) == expected


def test_errors_for_immutable_fields_match_upstream():
    assert (
        update_faults(
            "DaemonSet", seed("DaemonSet", selector={"matchLabels": {"app": "web"}}) | META, SEEDS["DaemonSet"] | META
        )
        == []
    )


TEMPLATES = "deprecated.daemonset.template.generation"


def test_template_generation_counts_template_changes():
    old = created("DaemonSet", SEEDS["DaemonSet"])
    assert old["metadata"]["annotations"] == {TEMPLATES: "1"}
    same = updated("DaemonSet", seed("DaemonSet", minReadySeconds=5), old)
    assert same["metadata"]["annotations"] == {TEMPLATES: "1"}
    changed = seed("DaemonSet")
    changed["spec"]["template"]["spec"]["hostNetwork"] = True
    assert updated("DaemonSet", changed, old)["metadata"]["annotations"] == {TEMPLATES: "2"}


def test_status_validation_errors_match_upstream():
    assert status_update_faults(
        "DaemonSet", SEEDS["DaemonSet"], {"numberReady": -1, "collisionCount": 1}, {"collisionCount": 2}
    ) == [
        "status.numberReady: Invalid value: -1: must be greater than or equal to 0",
        "status.collisionCount: Invalid value: 1: cannot be decremented",
    ]


def test_max_surge_is_defaulted_even_with_the_on_delete_strategy():
    strategy = {"type": "OnDelete", "rollingUpdate": {"maxUnavailable": 2}}
    made = created("DaemonSet", seed("DaemonSet", updateStrategy=strategy))
    assert made["spec"]["updateStrategy"]["rollingUpdate"] == {"maxUnavailable": 2, "maxSurge": 0}
