"""Whether the built-in controller serves the Ingresses without a class."""

import pytest

from minik8s.api.ingress_controller import DEFAULT_ANNOTATION, FALLBACK_ANNOTATION, served_class_names

OTHER = {"metadata": {"name": "other"}, "spec": {"controller": "example.com/other"}}


@pytest.mark.parametrize(
    ("annotation", "others", "is_served"),
    [
        ("", [], False),
        (FALLBACK_ANNOTATION, [], True),
        (FALLBACK_ANNOTATION, [OTHER], False),
        (DEFAULT_ANNOTATION, [OTHER], True),
    ],
)
def test_fallback_yields_to_another_controller_and_a_default_does_not(annotation, others, is_served):
    metadata = {"name": "own", "annotations": {annotation: "true"}}
    own = {"metadata": metadata, "spec": {"controller": "minik8s.io/ingress-controller"}}
    assert ("" in served_class_names([own, *others])) == is_served
