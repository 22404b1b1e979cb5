"""The same operator with kopf, which watches and tries again by itself; what a handler does twice is still its own."""

import kopf
from copier import COPIES, copy_to
from kubernetes import client


def careless(api: client.CoreV1Api, namespace: str) -> None:
    @kopf.on.create("configmaps", labels={"copy": "yes"}, annotations={"copied": kopf.ABSENT}, backoff=0.1)
    def copy(name, body, **_):
        meta = {"generateName": f"{name}-copy-", "labels": {COPIES: name}}  # Another one at each try.
        api.create_namespaced_config_map(namespace, {"metadata": meta, "data": dict(body["data"])}, _request_timeout=1)

    kopf.run(standalone=True, namespaces=[namespace])


def careful(api: client.CoreV1Api, namespace: str) -> None:
    @kopf.on.resume("configmaps", labels={"copy": "yes"}, backoff=0.1)
    @kopf.on.create("configmaps", labels={"copy": "yes"}, backoff=0.1)
    @kopf.on.update("configmaps", labels={"copy": "yes"}, backoff=0.1)
    def copy(name, **_):
        copy_to(api, namespace, name)

    kopf.run(standalone=True, namespaces=[namespace])
