"""ResourceClaimTemplates: what they give to claims."""

from tests.control.apiserver.resources.devices import claim
from tests.control.apiserver.resources.kinds import META, created, validation_errors


def test_template_metadata_may_only_have_labels_and_annotations():
    template = META | {"spec": {"metadata": {"name": "y", "labels": {"a": "b"}}, "spec": claim()["spec"]}}
    assert validation_errors("ResourceClaimTemplate", template) == ["spec.metadata.name: Forbidden: cannot be set"]
    empty = created("ResourceClaimTemplate", META | {"spec": {}})
    assert empty["spec"] == {"metadata": {}, "spec": {"devices": {"requests": None}}}
