"""A service account may limit the Secrets of its pods to those that it lists."""

import pytest

from minik8s.control.apiserver.rules.mountable_secrets import ANNOTATION, unmountable_secret_error


def account(value="true"):
    metadata = {"name": "limited", "annotations": {ANNOTATION: value}}
    return {"metadata": metadata, "secrets": [{"name": "mine"}], "imagePullSecrets": [{"name": "login"}]}


def spec_with(secret):
    """Returns the specs of pods that use a Secret, each in another way, by how the error describes it."""
    variable = {"name": "V", "valueFrom": {"secretKeyRef": {"name": secret, "key": "k"}}}
    source = {"secretRef": {"name": secret}}
    return {
        "volume with": {"volumes": [{"name": "v", "secret": {"secretName": secret}}]},
        "container c with envVar V referencing": {"containers": [{"name": "c", "env": [variable]}]},
        "container c with envFrom referencing": {"containers": [{"name": "c", "envFrom": [source]}]},
        "init container c with envFrom referencing": {"initContainers": [{"name": "c", "envFrom": [source]}]},
    }


@pytest.mark.parametrize("use", spec_with(""))
def test_pod_may_only_use_secrets_listed_in_its_service_account(use):
    assert unmountable_secret_error(spec_with("mine")[use], account()) == ""
    assert unmountable_secret_error(spec_with("other")[use], account("false")) == ""
    assert unmountable_secret_error(spec_with("other")[use], account()) == (
        f'{use} secret.secretName="other" is not allowed because service account limited does not reference that secret'
    )


def test_pod_may_only_use_image_pull_secrets_listed_in_its_service_account():
    assert unmountable_secret_error({"imagePullSecrets": [{"name": "login"}]}, account()) == ""
    assert unmountable_secret_error({"imagePullSecrets": [{"name": "mine"}]}, account()) == (
        'imagePullSecrets[0].name="mine" is not allowed because service account limited does not reference that '
        "imagePullSecret"
    )


def test_ephemeral_container_update_checks_only_the_secrets_of_ephemeral_containers():
    container = {"name": "c", "envFrom": [{"secretRef": {"name": "other"}}]}
    assert unmountable_secret_error({"containers": [container]}, account(), only_ephemeral=True) == ""
    why = unmountable_secret_error({"ephemeralContainers": [container]}, account(), only_ephemeral=True)
    assert why.startswith('ephemeral container c with envFrom referencing secret.secretName="other" is not allowed')
