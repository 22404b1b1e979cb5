"""Gets keys and certificates for the projected volumes of pods, and renews them.

    a new key ─▶ PodCertificateRequest ─▶ the signer's answer ─▶ files ─▶ at beginRefreshAt: a new key

volume_setup.py calls it whenever it sets up or refreshes a volume, and each call takes the steps that are due. The old
certificate stays while a new one is awaited. Keys are only in memory and in the volume, so a restarted kubelet asks
again. As upstream, a refusal is final for the pod.

Signers and pods follow the machine's time. `minik8s clock` only brings forward the renewal of a present certificate.
"""

import asyncio
import base64
from dataclasses import dataclass, field

import msgspec

from minik8s.api.certificates_v1 import PODCERTIFICATEREQUESTS, PodCertificateRequest
from minik8s.api.conditions import conditions_of
from minik8s.api.core_v1 import NODES, SERVICEACCOUNTS, Pod, PodCertificateProjection
from minik8s.api.errors import StatusError
from minik8s.client.client import Client
from minik8s.client.events import WARNING, EventRecorder
from minik8s.kit.crypto.pem_blocks import canonical_certificates
from minik8s.kit.time.clock import Clock, clock_offset_s, clock_without_offset
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError
from minik8s.node.kubelet.spec.pod_containers import event_reference
lazy from minik8s.kit.crypto.stub_requests import new_key_and_stub

_ANSWER_WAITS_S = (0.1, 0.2, 0.7)  # Most signers answer at once, which spares the pod a failed attempt.
_OVERDUE_S = 600.0


class _Credentials(msgspec.Struct, frozen=True, kw_only=True):
    """A key with its certificates, in PEM."""

    key: str
    chain: str
    refresh_at_s: float
    expires_at_s: float
    clock_offset_s: float  # how far the cluster's clock was ahead when they came


class _OpenRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A PodCertificateRequest without an answer, and the key that it is for."""

    name: str
    key: str


@dataclass(slots=True)
class _Projection:
    """The state of one source `podCertificate` of a pod."""

    credentials: _Credentials | None = None
    request: _OpenRequest | None = None
    refusal: str = ""
    warned: set[str] = field(default_factory=set)  # the reasons of the events about these credentials


@dataclass(slots=True)
class PodCertificateManager:
    """Requests, keeps and renews the certificates of a node's pods."""

    client: Client
    events: EventRecorder
    clock: Clock
    _projections: dict[str, dict[tuple[str, int], _Projection]] = field(default_factory=dict)  # by the pod's uid

    async def files(self, pod: Pod, volume: str, index: int, source: PodCertificateProjection) -> dict[str, str]:
        """Returns the files of the source at `index` in a volume, by path. Raises ContainerConfigError, StatusError."""
        projection = self._projections.setdefault(pod.metadata.uid, {}).setdefault((volume, index), _Projection())
        try:
            await self._advance(pod, source, projection)
        except StatusError:
            if projection.credentials is None:
                raise
        self._warn_if_late(pod, projection)
        credentials = projection.credentials
        if projection.refusal or credentials is None:
            raise ContainerConfigError(projection.refusal or "credential bundle is not issued yet")
        contents = {
            source.credentialBundlePath: credentials.key + credentials.chain,
            source.keyPath: credentials.key,
            source.certificateChainPath: credentials.chain,
        }
        return {path: content for path, content in contents.items() if path}

    def forget_pod(self, uid: str) -> None:
        """Removes the keys of a pod that has ended."""
        self._projections.pop(uid, None)

    async def _advance(self, pod: Pod, source: PodCertificateProjection, projection: _Projection) -> None:
        await self._read_answer(pod, projection)
        credentials = projection.credentials
        is_fresh = credentials and self.clock.now_s() < credentials.refresh_at_s + credentials.clock_offset_s
        if is_fresh or projection.request or projection.refusal:
            return
        projection.request = await self._create_request(pod, source)
        await self._wait_for_answer(pod, projection)

    async def _wait_for_answer(self, pod: Pod, projection: _Projection) -> None:
        for wait_s in _ANSWER_WAITS_S:
            if projection.request:
                await asyncio.sleep(wait_s)
                await self._read_answer(pod, projection)

    async def _create_request(self, pod: Pod, source: PodCertificateProjection) -> _OpenRequest:
        meta = pod.metadata
        account = await self.client.get(
            SERVICEACCOUNTS, pod.spec.serviceAccountName or "default", namespace=meta.namespace
        )
        node = await self.client.get(NODES, pod.spec.nodeName or "")
        key, stub = await asyncio.to_thread(new_key_and_stub, source.keyType)
        spec = {
            "signerName": source.signerName,
            "podName": meta.name,
            "podUID": meta.uid,
            "serviceAccountName": account.metadata.name,
            "serviceAccountUID": account.metadata.uid,
            "nodeName": node.metadata.name,
            "nodeUID": node.metadata.uid,
            "maxExpirationSeconds": source.maxExpirationSeconds,
            "stubPKCS10Request": base64.b64encode(stub).decode(),
            "unverifiedUserAnnotations": source.userAnnotations,
        }
        owner = {"apiVersion": "v1", "kind": "Pod", "name": meta.name, "uid": meta.uid}
        document = {"metadata": {"generateName": "req-", "ownerReferences": [owner]}, "spec": spec}
        request = await self.client.create(PODCERTIFICATEREQUESTS, document, namespace=meta.namespace)
        return _OpenRequest(name=request.metadata.name, key=key)

    async def _read_answer(self, pod: Pod, projection: _Projection) -> None:
        """Closes the open request if it has an answer, or is gone."""
        if projection.request is None:
            return
        # A kubelet may always list its node's requests, but get one only when the authorizer's cache has it.
        selector = f"spec.nodeName={pod.spec.nodeName},metadata.name={projection.request.name}"
        listed = await self.client.list(
            PODCERTIFICATEREQUESTS, namespace=pod.metadata.namespace, field_selector=selector
        )
        for request in listed.items:
            if not conditions_of(request):
                return
            self._record_answer(pod, projection, request, key=projection.request.key)
        projection.request = None

    def _record_answer(self, pod: Pod, projection: _Projection, request: PodCertificateRequest, *, key: str) -> None:
        (answer,) = conditions_of(request)  # The API server allows only one.
        if answer.type != "Issued":
            details = f'reason="{answer.reason}" message="{answer.message}"'
            projection.refusal = f"PodCertificateRequest was permanently {answer.type.lower()}: {details}"
            self.events.event(event_reference(pod), WARNING, answer.type, projection.refusal)
            return
        status = request.status
        assert status and status.certificateChain and status.beginRefreshAt and status.notAfter
        projection.warned.clear()
        projection.credentials = _Credentials(
            key=key,
            chain="".join(canonical_certificates(status.certificateChain)),
            refresh_at_s=status.beginRefreshAt.timestamp(),
            expires_at_s=status.notAfter.timestamp(),
            clock_offset_s=clock_offset_s(self.clock),
        )

    def _warn_if_late(self, pod: Pod, projection: _Projection) -> None:
        credentials = projection.credentials
        if credentials is None:
            return
        for at_s, reason, message in (
            (credentials.refresh_at_s + _OVERDUE_S, "CertificateOverdueForRefresh", "PodCertificate refresh overdue"),
            (credentials.expires_at_s, "CertificateExpired", "PodCertificate expired"),
        ):
            if clock_without_offset(self.clock).now_s() > at_s and reason not in projection.warned:
                projection.warned.add(reason)
                self.events.event(event_reference(pod), WARNING, reason, message)
