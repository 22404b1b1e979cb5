"""Annotations that mean something to the API."""

import pytest

from tests.control.apiserver.resources.kinds import (
    KINDS,
    briefly,
    container,
    created,
    format_causes,
    pod,
    validation_errors,
)


@pytest.mark.parametrize(
    ("annotations", "expected"),
    [
        (
            {"kubernetes.io/config.mirror": "a"},
            [
                '[kubernetes.io/config.mirror]: Invalid value: "a": must set spec.nodeName if mirror '
                "pod annotation is set"
            ],
        ),
        (
            {"controller.kubernetes.io/pod-deletion-cost": "+5"},
            ['[controller.kubernetes.io/pod-deletion-cost]: Invalid value: "+5": must be a 32bit integer'],
        ),
        (
            {"controller.kubernetes.io/pod-deletion-cost": "99999999999"},
            ['[controller.kubernetes.io/pod-deletion-cost]: Invalid value: "99999999999": must be a 32bit integer'],
        ),
        (
            {"seccomp.security.alpha.kubernetes.io/pod": "other"},
            ['.seccomp.security.alpha.kubernetes.io/pod: Invalid value: "other": must be a valid seccomp profile'],
        ),
        (
            {"container.seccomp.security.alpha.kubernetes.io/c": "localhost//a"},
            ['.container.seccomp.security.alpha.kubernetes.io/c: Invalid value: "/a": must be a relative path'],
        ),
        (
            {"container.apparmor.security.beta.kubernetes.io/d": "runtime/default"},
            ['[container.apparmor.security.beta.kubernetes.io/d]: Invalid value: "d": container not found'],
        ),
        (
            {"container.apparmor.security.beta.kubernetes.io/c": "other"},
            [
                '[container.apparmor.security.beta.kubernetes.io/c]: Invalid value: "other": invalid '
                'AppArmor profile name: "other"'
            ],
        ),
        (
            {"scheduler.alpha.kubernetes.io/tolerations": '[{"key":"a b"}]'},
            [
                '.scheduler.alpha.kubernetes.io/tolerations[0].key: Invalid value: "a b": name part '
                "must consist of alphanumeric characters, '-', '_' or '.', and must start and end "
                "with an alphanumeric character"
            ],
        ),
    ],
)
def test_invalid_annotation_values_are_reported(annotations, expected):
    found = validation_errors("Pod", pod(metadata={"name": "p", "annotations": annotations}))
    assert briefly(found, "metadata.annotations") == expected


APPARMOR = "container.apparmor.security.beta.kubernetes.io/c"
IS_OLD = f'metadata.annotations[{APPARMOR}]: deprecated since v1.30; use the "appArmorProfile" field instead'


@pytest.mark.parametrize(
    ("value", "fields", "profile", "warnings"),
    [
        ("runtime/default", {}, {"type": "RuntimeDefault"}, [IS_OLD]),
        ("localhost/a", {}, {"type": "Localhost", "localhostProfile": "a"}, [IS_OLD]),
        ("localhost/", {}, None, [IS_OLD]),
        ("unconfined", {"securityContext": {"appArmorProfile": {"type": "Unconfined"}}}, {"type": "Unconfined"}, []),
    ],
)
def test_apparmor_annotations_are_copied_to_the_security_context(value, fields, profile, warnings):
    document = created("Pod", pod(container(**fields), metadata={"name": "p", "annotations": {APPARMOR: value}}))
    assert list(KINDS["Pod"].settle(document)) == warnings
    assert document["spec"]["containers"][0].get("securityContext", {}).get("appArmorProfile") == profile


def test_profile_annotation_and_field_must_agree():
    annotations = {APPARMOR: "runtime/default", "seccomp.security.alpha.kubernetes.io/pod": "unconfined"}
    profiles = {"appArmorProfile": {"type": "Unconfined"}, "seccompProfile": {"type": "RuntimeDefault"}}
    document = created("Pod", pod(metadata={"name": "p", "annotations": annotations}, securityContext=profiles))
    assert format_causes(KINDS["Pod"].validate_create(document)) == [
        "spec.securityContext.seccompProfile.type: Forbidden: seccomp type in annotation and field must match",
        "spec.containers[0].securityContext.appArmorProfile.type: Forbidden: apparmor type in annotation and field "
        "must match",
    ]


def test_mirror_pod_and_apparmor_annotations_are_immutable():
    def annotated(**annotations):
        return created("Pod", pod(metadata={"name": "p", "annotations": annotations}, nodeName="n"))

    mirror = "kubernetes.io/config.mirror"
    found = format_causes(KINDS["Pod"].validate_update(annotated(a="b"), annotated(**{mirror: "a"})))
    assert found == [f"metadata.annotations[{mirror}]: Forbidden: may not remove or update mirror pod annotation"]
    found = format_causes(KINDS["Pod"].validate_update(annotated(**{APPARMOR: "unconfined"}), annotated()))
    assert found == [f"metadata.annotations[{APPARMOR}]: Forbidden: may not add AppArmor annotations"]
