"""A small operator for tests: it copies each ConfigMap with the label `copy`, and marks it afterwards.

If the response to its write is lost, it creates a second copy. It starts quickly, as it needs no Kubernetes client.
"""

import base64
import http.client
import json
import os
import ssl
import tempfile
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import yaml

MAPS = "/api/v1/namespaces/default/configmaps"


class Api:
    def __init__(self) -> None:
        document = yaml.safe_load(Path(os.environ["KUBECONFIG"]).read_text())
        cluster, user = document["clusters"][0]["cluster"], document["users"][0]["user"]
        authority = base64.b64decode(cluster["certificate-authority-data"]).decode()
        self._context = ssl.create_default_context(cadata=authority)
        with tempfile.NamedTemporaryFile() as pem:
            pem.write(b"".join(base64.b64decode(user[f"client-{part}-data"]) for part in ("certificate", "key")))
            pem.flush()
            self._context.load_cert_chain(pem.name)
        self._address = urlsplit(cluster["server"]).netloc

    def call(self, method: str, path: str, body: object = None) -> Iterator[dict]:
        connection = http.client.HTTPSConnection(self._address, context=self._context)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        connection.request(method, path, json.dumps(body), {"Content-Type": kind})
        response = connection.getresponse()
        assert response.status < 300, response.status
        yield from map(json.loads, response)


def copy(api: Api, source: dict) -> None:
    name = source["metadata"]["name"]
    if "copied" not in source["metadata"].get("annotations", {}):
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": source["metadata"]["uid"]}
        [*api.call("POST", MAPS, {"metadata": {"generateName": f"{name}-", "ownerReferences": [owner]}})]
        [*api.call("PATCH", f"{MAPS}/{name}", {"metadata": {"annotations": {"copied": "yes"}}})]


if __name__ == "__main__":
    api = Api()
    while True:
        try:
            (listed,) = api.call("GET", f"{MAPS}?labelSelector=copy")
            for source in listed["items"]:
                copy(api, source)
            version = listed["metadata"]["resourceVersion"]
            for event in api.call("GET", f"{MAPS}?labelSelector=copy&watch=true&resourceVersion={version}"):
                if event["type"] != "DELETED":
                    copy(api, event["object"])
        except (AssertionError, OSError, http.client.HTTPException) as error:
            print("once more:", error, flush=True)
