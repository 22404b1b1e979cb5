"""Builds and writes the manifests of operators that tests install."""

import json
from pathlib import Path
from typing import Any

from minik8s.tools.install.manifest_lookup import Document
from minik8s.tools.install.stand_ins import operator_deployment
from tests.helpers.factories import deployment_document

OLD_DEFINITION = """
apiVersion: apiextensions.k8s.io/v1beta1
kind: CustomResourceDefinition
metadata: {name: carts.shop.example}
spec:
  group: shop.example
  names: {kind: Cart, plural: carts}
  version: v1alpha1
  subresources: {status: {}}
  additionalPrinterColumns: [{name: Size, type: integer, JSONPath: .spec.size}]
  validation:
    openAPIV3Schema:
      properties:
        spec:
          properties:
            size: {type: integer}
            port: {anyOf: [{type: string}, {type: integer}]}
            items: {type: array}
            anything: {}
"""


def manager_deployment(container: dict[str, Any], **pod: Any) -> dict[str, Any]:
    """Return the Deployment `a` of an operator, whose container is named as Kubebuilder names it."""
    return deployment_document("a", container={"name": "manager", "image": "a", **container}, pod_spec=pod)


def write_manifests(file: Path, *documents: dict[str, Any]) -> Path:
    file.write_text("\n".join(map(json.dumps, documents)))
    return file


def webhook_with_ca_from(secret: str) -> dict:
    metadata = {"name": "a", "annotations": {"cert-manager.io/inject-ca-from-secret": secret}}
    head = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
    return head | {"metadata": metadata, "webhooks": [{"clientConfig": {"url": "a"}}]}


def write_bundle(file: Path) -> Path:
    """Write a bundle whose ClusterServiceVersion has the Deployment `shipped`, beside its ServiceAccount."""
    account, _, deployment = operator_deployment("default")
    strategy = {
        "deployments": [{"name": "shipped", "spec": deployment["spec"]}],
        "permissions": [{"serviceAccountName": "operator", "rules": []}],
    }
    version = {"apiVersion": "operators.coreos.com/v1alpha1", "kind": "ClusterServiceVersion"}
    version |= {"metadata": {"name": "a"}, "spec": {"install": {"spec": strategy}}}
    file.write_text("\n".join(map(json.dumps, [account | {"automountServiceAccountToken": False}, version])))
    return file


def resource(kind: str, name: str, spec: Any = None, **metadata: Any) -> Document:
    return {"apiVersion": "db.example/v1", "kind": kind, "metadata": {"name": name, **metadata}, "spec": spec or {}}
