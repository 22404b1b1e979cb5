"""Requests the kubelet's certificates, and renews them before they expire. Each is in one PEM file with its key.

As upstream, a new certificate is requested after 70 to 90 % of the old one's validity. Clients and servers read it
from the file.
"""

import random
from asyncio import sleep, to_thread
from pathlib import Path

from cryptography import x509

from minik8s.api.errors import StatusError
from minik8s.client.certificates import CertificateRefusedError, CertificateSpec, request_certificate
from minik8s.client.client import Client
from minik8s.kit.data.backoff import Backoff
from minik8s.kit.linux.durable_files import write_private_file
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock, clock_without_offset

log = get_logger(__name__)

_SLEEP_MAX_S = 3600.0  # The machine's clock may be changed or suspended meanwhile.


class CertificateRotation:
    """Requests the certificate in one file, and renews it before it expires."""

    def __init__(
        self,
        file: Path,
        wish: CertificateSpec,
        client: Client,
        *,
        clock: Clock,
        rng: random.Random,
    ) -> None:
        self._file = file
        self._spec = wish
        self._client = client
        self._clock = clock_without_offset(clock)
        self._rng = rng

    async def run(self) -> None:
        """Renews the certificate in time, until cancelled."""
        due_s = renewal_time_s(_read_certificate(self._file), self._rng)
        while True:
            if (remaining_s := due_s - self._clock.now_s()) > 0:
                await sleep(min(remaining_s, _SLEEP_MAX_S))
                continue
            await self.renew()
            due_s = renewal_time_s(_read_certificate(self._file), self._rng)

    async def ensure_certificate(self) -> None:
        """Requests the first certificate, if there is none or it has expired. Waits for approval."""
        if not self._file.exists() or self._has_expired():
            await self.renew()

    def _has_expired(self) -> bool:
        return _read_certificate(self._file).not_valid_after_utc.timestamp() < self._clock.now_s()

    async def renew(self) -> None:
        """Requests a new certificate, and retries until it is issued."""
        backoff = Backoff(self._rng, first_s=0.2, max_s=60.0)
        while True:
            try:
                data = await request_certificate(self._client, self._spec)
            except (StatusError, CertificateRefusedError) as error:
                log.warning("certificate not issued yet; retrying", signer=self._spec.signer, error=str(error))
                await sleep(backoff.next_delay_s())
                continue
            await to_thread(write_private_file, self._file, data)
            log.info("certificate renewed", signer=self._spec.signer, file=str(self._file))
            return


def renewal_time_s(certificate: x509.Certificate, rng: random.Random) -> float:
    """Returns when to request the next certificate."""
    begin_s = certificate.not_valid_before_utc.timestamp()
    end_s = certificate.not_valid_after_utc.timestamp()
    return begin_s + (end_s - begin_s) * (0.7 + 0.2 * rng.random())


def _read_certificate(file: Path) -> x509.Certificate:
    return x509.load_pem_x509_certificate(file.read_bytes())
