"""A kubelet gets and renews the certificates of its pods, with the permissions of a node."""

import contextlib
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from minik8s.api.certificates_v1 import PODCERTIFICATEREQUESTS, PodCertificateRequest
from minik8s.api.core_v1 import NODES, PODS, SERVICEACCOUNTS, Pod, PodCertificateProjection
from minik8s.api.documents import Document
from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import document_of
from minik8s.client.client import Client
from minik8s.client.events import EventRecorder
from minik8s.control.apiserver.request.users import User
from minik8s.kit.time.clock import SystemClock
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError
from minik8s.node.kubelet.volumes.pod_certificates import PodCertificateManager
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.helpers.clocks import HandClock
from tests.helpers.factories import node_document, pod_document
from tests.helpers.pod_certificates import SIGNER, answer, issued
from tests.node.kubelet.recorded_events import Events

SOURCE = PodCertificateProjection(
    signerName=SIGNER, keyType="ECDSAP256", credentialBundlePath="both", keyPath="key", certificateChainPath="chain"
)


@dataclass
class Setting:
    admin: Client
    manager: PodCertificateManager
    clock: HandClock
    pod: Pod

    async def files(self) -> dict[str, str]:
        return await self.manager.files(self.pod, "identity", 0, SOURCE)

    async def ask(self) -> PodCertificateRequest:
        with pytest.raises(ContainerConfigError, match="not issued yet"):
            await self.files()
        return await self.open_request()

    async def open_request(self) -> PodCertificateRequest:
        requests = (await self.admin.list(PODCERTIFICATEREQUESTS)).items
        (request,) = [request for request in requests if not (request.status and request.status.conditions)]
        return request

    async def reply(self, request: PodCertificateRequest, status: Document) -> None:
        name = request.metadata.name
        await self.admin.patch(
            PODCERTIFICATEREQUESTS, name, {"status": status}, namespace="default", subresource="status"
        )


@contextlib.asynccontextmanager
async def pod_on_node() -> AsyncIterator[Setting]:
    async with local_api() as api:
        admin = Client(api.as_user(ADMIN), field_manager="test")
        await admin.create(NODES, node_document("n1"))
        await admin.create(SERVICEACCOUNTS, {"metadata": {"name": "till"}}, namespace="default")
        volume = {"name": "identity", "projected": {"sources": [{"podCertificate": document_of(SOURCE)}]}}
        spec = {"nodeName": "n1", "serviceAccountName": "till", "volumes": [volume]}
        pod = await admin.create(PODS, pod_document(spec=spec), namespace="default")
        await api.reader.wait_for_revision(int(pod.metadata.resourceVersion))
        kubelet = Client(api.as_user(User("system:node:n1", ("system:nodes",))), field_manager="kubelet")
        clock = HandClock(time.time())
        manager = PodCertificateManager(kubelet, EventRecorder(kubelet, "kubelet", clock=clock), clock)
        yield Setting(admin, manager, clock, pod)


@scenario
async def test_certificate_is_issued_and_kept_until_its_renewal_is_answered() -> None:
    async with pod_on_node() as setting:
        request = await setting.ask()
        await setting.reply(request, issued(request.spec.stubPKCS10Request))
        first = await setting.files()
        key = load_pem_private_key(first["key"].encode(), None)
        assert x509.load_pem_x509_certificate(first["chain"].encode()).public_key() == key.public_key()
        assert first["both"] == first["key"] + first["chain"]
        assert len((await setting.admin.list(PODCERTIFICATEREQUESTS)).items) == 1

        setting.clock.at_s += 1900
        assert await setting.files() == first
        renewal = await setting.open_request()
        await setting.reply(renewal, issued(renewal.spec.stubPKCS10Request))
        setting.clock.at_s -= 1900
        second = await setting.files()
        assert second["key"] != first["key"]
        assert second["chain"] != first["chain"]


@scenario
async def test_deleted_request_is_made_again_and_a_denial_is_final() -> None:
    async with pod_on_node() as setting:
        first = await setting.ask()
        await setting.admin.delete(PODCERTIFICATEREQUESTS, first.metadata.name, namespace="default")
        await setting.reply(await setting.ask(), answer("Denied"))
        for _ in range(2):
            with pytest.raises(ContainerConfigError, match='permanently denied: reason="Decided"'):
                await setting.files()
        assert len((await setting.admin.list(PODCERTIFICATEREQUESTS)).items) == 1


@scenario
async def test_kubelet_cannot_ask_in_another_name() -> None:
    async with pod_on_node() as setting:
        spec = document_of((await setting.ask()).spec)
        other = await setting.admin.create(PODS, pod_document("far", spec={"nodeName": "n2"}), namespace="default")
        changes = {
            "not the requesting node": {"nodeName": "n2"},
            "node UID": {"nodeUID": "x"},
            "pod UID": {"podUID": "x"},
            "not running on node": {"podName": "far", "podUID": other.metadata.uid},
            "differs from running pod": {"serviceAccountName": "default"},
            "serviceAccount UID": {"serviceAccountUID": "x"},
            "does not mount": {"signerName": "bank.example/pods"},
        }
        for why, change in changes.items():
            document = {"metadata": {"name": "r"}, "spec": spec | change}
            with pytest.raises(StatusError, match=why):
                await setting.manager.client.create(PODCERTIFICATEREQUESTS, document, namespace="default")


@scenario
async def test_moved_clock_brings_one_renewal_from_a_signer_with_the_machines_time(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with pod_on_node() as setting:
        setting.manager.clock = SystemClock()
        request = await setting.ask()
        await setting.reply(request, issued(request.spec.stubPKCS10Request))
        first = await setting.files()

        monkeypatch.setattr(SystemClock, "moved_s", 86_400.0)
        await setting.files()
        renewal = await setting.open_request()
        await setting.reply(renewal, issued(renewal.spec.stubPKCS10Request))
        assert await setting.files() != first
        assert len((await setting.admin.list(PODCERTIFICATEREQUESTS)).items) == 2


@scenario
async def test_certificate_stays_while_its_renewal_cannot_be_requested() -> None:
    async with pod_on_node() as setting:
        request = await setting.ask()
        await setting.reply(request, issued(request.spec.stubPKCS10Request))
        first = await setting.files()
        await setting.admin.delete(SERVICEACCOUNTS, "till", namespace="default")
        setting.clock.at_s += 1900
        assert await setting.files() == first


@scenario
async def test_each_certificate_that_expires_is_reported_once() -> None:
    async with pod_on_node() as setting:
        setting.manager.events = events = Events()
        request = await setting.ask()
        setting.clock.at_s += 3 * 3600
        for count in (1, 2):
            await setting.reply(request, issued(request.spec.stubPKCS10Request))
            await setting.files()
            await setting.files()
            assert events.reasons.count("CertificateExpired") == count
            request = await setting.open_request()
