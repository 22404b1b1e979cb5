#!/usr/bin/env python3
"""Creates 200 ConfigMaps, one after the other, and prints the name of each one that the API server has acknowledged.

It never repeats a request. Slow and failed requests are reported on the standard error.
"""

import sys
import time

from lightkube import Client, KubeConfig
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.core_v1 import ConfigMap

client = Client(KubeConfig.from_env(), trust_env=False)  # A proxy in HTTPS_PROXY could not reach this machine.
for number in range(1, 201):
    name = f"write-{number:03}"
    began = time.monotonic()
    try:
        client.create(ConfigMap(metadata=ObjectMeta(name=name, labels={"app": "writer"})))
    except Exception as error:
        print(f"writer: {name} failed: {error}", file=sys.stderr)
        continue
    print(f"configmap/{name}", flush=True)
    if (seconds := time.monotonic() - began) > 0.1:
        print(f"writer: {name} took {seconds:.2f} s", file=sys.stderr)
    time.sleep(0.05)
