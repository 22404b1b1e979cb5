#!/usr/bin/env python3
"""An operator with a bug. It publishes each Website: a ConfigMap holds the page, and a Service gives it an address."""

import time

from lightkube import ApiError, Client
from lightkube.generic_resource import create_namespaced_resource
from lightkube.models.core_v1 import ServicePort, ServiceSpec
from lightkube.models.meta_v1 import ObjectMeta, OwnerReference
from lightkube.resources.core_v1 import ConfigMap, Service
from lightkube.types import PatchType

Website = create_namespaced_resource("example.com", "v1", "Website", "websites")
client = Client()


def reconcile(website):
    name, namespace = website.metadata.name, website.metadata.namespace
    owner = OwnerReference(apiVersion="example.com/v1", kind="Website", name=name, uid=website.metadata.uid)
    metadata = ObjectMeta(name=name, namespace=namespace, ownerReferences=[owner])
    page = ConfigMap(metadata=metadata, data={"index.html": website.spec["text"]})
    service = Service(metadata=metadata, spec=ServiceSpec(selector={"website": name}, ports=[ServicePort(port=8080)]))

    if not exists(ConfigMap, name, namespace):
        client.create(page)
        client.create(service)
    client.patch(Website.Status, name, {"status": {"phase": "Ready"}}, namespace=namespace, patch_type=PatchType.MERGE)


def exists(kind, name, namespace):
    try:
        client.get(kind, name, namespace=namespace)
    except ApiError as error:
        if error.status.code == 404:
            return False
        raise
    return True


while True:
    try:
        # A new watch begins with all Websites that exist. So after an error, each of them is reconciled again.
        for event, website in client.watch(Website, namespace="*"):
            if event != "DELETED" and not website.metadata.deletionTimestamp:
                reconcile(website)
    except Exception as error:
        print(f"error: {error}", flush=True)
        time.sleep(0.2)
