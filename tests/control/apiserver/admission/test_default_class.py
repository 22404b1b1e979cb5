"""Claims and Ingresses without a class get the default one."""

from tests.control.apiserver.admission.storageclasses import CLAIM, storage_class
from tests.control.apiserver.admission.world import cluster
from tests.control.apiserver.harness import scenario

DEFAULT = {"storageclass.kubernetes.io/is-default-class": "true"}


@scenario
async def test_pvc_gets_the_default_storage_class_and_the_protection_finalizer():
    async with cluster() as made:
        plain = await made.create("persistentvolumeclaims", {"metadata": {"name": "before"}, "spec": CLAIM})
        assert "storageClassName" not in plain["spec"]
        assert plain["metadata"]["finalizers"] == ["kubernetes.io/pvc-protection"]
        await made.create("storageclasses", storage_class("other"))
        await made.create("storageclasses", storage_class("gold", DEFAULT))
        made_claim = await made.create("persistentvolumeclaims", {"metadata": {"name": "a"}, "spec": CLAIM})
        assert made_claim["spec"]["storageClassName"] == "gold"
        none = {"metadata": {"name": "b"}, "spec": CLAIM | {"storageClassName": ""}}
        assert (await made.create("persistentvolumeclaims", none))["spec"]["storageClassName"] == ""
        volume = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/v"}}
        stored = await made.create("persistentvolumes", {"metadata": {"name": "v"}, "spec": volume})
        assert stored["metadata"]["finalizers"] == ["kubernetes.io/pv-protection"]


@scenario
async def test_an_ingress_without_a_class_gets_the_default_one():
    mark = {"ingressclass.kubernetes.io/is-default-class": "true"}
    backend = {"service": {"name": "s", "port": {"number": 80}}}
    async with cluster() as made:
        for name in ("b", "a"):
            document = {"metadata": {"name": name, "annotations": mark}, "spec": {"controller": "a.b/c"}}
            await made.create("ingressclasses", document)
        stored = await made.create("ingresses", {"metadata": {"name": "i"}, "spec": {"defaultBackend": backend}})
        assert stored["spec"]["ingressClassName"] == "a"
