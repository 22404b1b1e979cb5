"""Where pods want to be."""

import pytest

from tests.control.apiserver.resources.kinds import KINDS, briefly, created, pod, validation_errors


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        (
            {
                "affinity": {
                    "podAffinity": {
                        "requiredDuringSchedulingIgnoredDuringExecution": [
                            {
                                "topologyKey": "z",
                                "labelSelector": {"matchLabels": {"a": "b"}},
                                "matchLabelKeys": ["a", "x y"],
                                "mismatchLabelKeys": ["a"],
                                "namespaces": ["A"],
                            }
                        ]
                    }
                }
            },
            [
                'affinity.podAffinity.required[0].namespace: Invalid value: "A": a lowercase RFC '
                "1123 label must consist of lower case alphanumeric characters or '-', and must "
                "start and end with an alphanumeric character",
                'affinity.podAffinity.required[0].matchLabelKeys[1]: Invalid value: "x y": name part '
                "must consist of alphanumeric characters, '-', '_' or '.', and must start and end "
                "with an alphanumeric character",
                'affinity.podAffinity.required[0].matchLabelKeys[0]: Invalid value: "a": exists in '
                "both matchLabelKeys and mismatchLabelKeys",
            ],
        ),
        (
            {
                "affinity": {
                    "podAffinity": {
                        "requiredDuringSchedulingIgnoredDuringExecution": [
                            {"topologyKey": "z", "matchLabelKeys": ["a"]}
                        ]
                    }
                }
            },
            [
                "affinity.podAffinity.required[0].matchLabelKeys: Forbidden: must not be specified "
                "when labelSelector is not set"
            ],
        ),
        (
            {
                "affinity": {
                    "podAffinity": {
                        "requiredDuringSchedulingIgnoredDuringExecution": [
                            {
                                "topologyKey": "z",
                                "labelSelector": {
                                    "matchExpressions": [{"key": "a b", "operator": "In", "values": ["c d"]}]
                                },
                            }
                        ]
                    }
                }
            },
            [
                "affinity.podAffinity.required[0].labelSelector.matchExpressions[0].key: Invalid "
                "value: \"a b\": name part must consist of alphanumeric characters, '-', '_' or "
                "'.', and must start and end with an alphanumeric character",
                "affinity.podAffinity.required[0].labelSelector.matchExpressions[0].values[0]: "
                'Invalid value: "c d": a valid label must be an empty string or consist of '
                "alphanumeric characters, '-', '_' or '.', and must start and end with an "
                "alphanumeric character",
            ],
        ),
        (
            {
                "affinity": {
                    "nodeAffinity": {
                        "requiredDuringSchedulingIgnoredDuringExecution": {
                            "nodeSelectorTerms": [
                                {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["A"]}]}
                            ]
                        }
                    }
                }
            },
            [
                "affinity.nodeAffinity.required.nodeSelectorTerms[0].matchFields[0].values[0]: "
                'Invalid value: "A": a lowercase RFC 1123 subdomain must consist of lower case '
                "alphanumeric characters, '-' or '.', and must start and end with an alphanumeric "
                "character"
            ],
        ),
        (
            {
                "affinity": {
                    "nodeAffinity": {
                        "preferredDuringSchedulingIgnoredDuringExecution": [
                            {
                                "weight": 1,
                                "preference": {"matchExpressions": [{"key": "a", "operator": "In", "values": ["b c"]}]},
                            }
                        ]
                    }
                }
            },
            [],
        ),
        (
            {
                "topologySpreadConstraints": [
                    {"maxSkew": 1, "topologyKey": "z", "whenUnsatisfiable": "DoNotSchedule", "matchLabelKeys": ["a"]}
                ]
            },
            [
                "topologySpreadConstraints[0].matchLabelKeys: Forbidden: must not be specified when "
                "labelSelector is not set"
            ],
        ),
        (
            {
                "topologySpreadConstraints": [
                    {
                        "maxSkew": 1,
                        "topologyKey": "z",
                        "whenUnsatisfiable": "ScheduleAnyway",
                        "minDomains": 0,
                        "nodeTaintsPolicy": "No",
                        "labelSelector": {"matchLabels": {"a": "b"}},
                    }
                ]
            },
            [
                "topologySpreadConstraints[0].minDomains: Invalid value: 0: must be greater than zero",
                "topologySpreadConstraints[0].minDomains: Invalid value: 0: can only use minDomains "
                "if whenUnsatisfiable=DoNotSchedule, not ScheduleAnyway",
                'topologySpreadConstraints[0].nodeTaintsPolicy: Unsupported value: "No"',
            ],
        ),
    ],
)
def test_invalid_affinity_terms_are_reported(spec, expected):
    found = validation_errors("Pod", pod(**spec))
    assert briefly(found, "spec.") == expected


def test_match_label_keys_are_merged_into_the_selectors():
    def term(**fields):
        return {"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "web"}}, **fields}

    spread = term(matchLabelKeys=["hash", "none"], maxSkew=1, whenUnsatisfiable="DoNotSchedule")
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    affinity = {"podAntiAffinity": {required: [term(matchLabelKeys=["hash"], mismatchLabelKeys=["tenant"])]}}
    labels = {"hash": "1", "tenant": "a"}
    document = created(
        "Pod",
        pod(metadata={"name": "p", "labels": labels}, affinity=affinity, topologySpreadConstraints=[spread]),
    )
    KINDS["Pod"].settle(document)
    spec = document["spec"]
    of_hash = {"key": "hash", "operator": "In", "values": ["1"]}
    of_tenant = {"key": "tenant", "operator": "NotIn", "values": ["a"]}
    assert spec["topologySpreadConstraints"][0]["labelSelector"]["matchExpressions"] == [of_hash]
    selector = spec["affinity"]["podAntiAffinity"][required][0]["labelSelector"]
    assert selector["matchExpressions"] == [of_hash, of_tenant]
    assert KINDS["Pod"].validate(document) == []


def test_key_in_both_match_label_keys_and_label_selector_is_rejected():
    selector = {"matchLabels": {"app": "web"}}
    spread = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule", "labelSelector": selector}
    constraints = [spread | {"matchLabelKeys": ["app"]}]
    document = created(
        "Pod", pod(metadata={"name": "p", "labels": {"app": "web"}}, topologySpreadConstraints=constraints)
    )
    KINDS["Pod"].settle(document)
    [cause] = KINDS["Pod"].validate(document)
    assert cause.message == 'Invalid value: "app": exists in both matchLabelKeys and labelSelector'
