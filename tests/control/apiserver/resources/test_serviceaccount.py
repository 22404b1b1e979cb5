"""ServiceAccounts: a warning for an annotation that is deprecated."""

from tests.control.apiserver.resources.kinds import KINDS, META


def test_enforce_mountable_secrets_annotation_causes_a_warning_only_when_added():
    account = {"metadata": {"name": "x", "annotations": {"kubernetes.io/enforce-mountable-secrets": "true"}}}
    assert len(KINDS["ServiceAccount"].warn(account, None)) == 1
    assert len(KINDS["ServiceAccount"].warn(account, META)) == 1
    assert KINDS["ServiceAccount"].warn(account, account) == []
