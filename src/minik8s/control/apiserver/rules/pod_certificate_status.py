"""Validation of the status of a PodCertificateRequest: one final answer, which must fit the request. Pure."""

import base64
from collections.abc import Iterator
from email.utils import parseaddr

lazy from cryptography import x509
lazy from cryptography.exceptions import UnsupportedAlgorithm

from minik8s.api.documents import Document, conditions_of, is_condition_true, status_of
from minik8s.api.errors import Cause
from minik8s.api.syntax.duration import timestamp_to_epoch_s
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.bodies.validation_causes import inconsistent_field, too_long, validate_one_of
from minik8s.control.apiserver.rules.conditions import validate_conditions
from minik8s.control.apiserver.rules.signers import POD_CERTIFICATE_LIFETIME_S_MIN
from minik8s.kit.crypto.pem_blocks import CERTIFICATE, pem_blocks

_ANSWERS = ("Issued", "Denied", "Failed")
_CHAIN = "status.certificateChain"
_CHAIN_BYTES_MAX = 100 * 1024
_CLOCK_SKEW_S_MAX = 300
_REFRESH_MARGIN_S = 600  # to both ends of the lifetime


def answer_of(request: Document) -> str:
    """Returns Issued, Denied or Failed; "" while the signer has not answered."""
    return next((answer for answer in _ANSWERS if is_condition_true(request, answer)), "")


def validate_answer(new: Document, old: Document) -> list[Cause]:
    """Returns errors for an update of the status."""
    if causes := _condition_errors(new):
        return causes
    if status_of(new) == status_of(old):
        return []
    if answer_of(old):
        return [inconsistent_field("status", "immutable after PodCertificateRequest is issued, denied, or failed")]
    if not answer_of(new):
        why = 'status is immutable unless transitioning to "Issued", "Denied", or "Failed"'
        return [inconsistent_field("status", why)]
    if answer_of(new) == "Issued":
        return _issued_errors(new["status"], old["spec"])
    if new["status"].keys() != {"conditions"}:
        why = "non-condition status fields must be empty when denying or failing the PodCertificateRequest"
        return [inconsistent_field("status", why)]
    return []


def validate_time_of_issue(new: Document, old: Document, now_s: float) -> list[Cause]:
    """Returns an error for a new certificate whose lifetime does not begin about now."""
    if answer_of(old) or answer_of(new) != "Issued":
        return []
    not_before = new["status"]["notBefore"]
    if abs(timestamp_to_epoch_s(not_before) - now_s) < _CLOCK_SKEW_S_MAX:
        return []
    return [invalid("status.notBefore", not_before, "must be set to within 5 minutes of kube-apiserver's current time")]


def _condition_errors(request: Document) -> list[Cause]:
    causes = []
    has_answer = False
    for index, condition in enumerate(conditions_of(request)):
        path = f"status.conditions.[{index}]"  # Upstream has this dot.
        type_ = condition.get("type", "")
        causes += validate_one_of(f"{path}.type", type_, _ANSWERS)
        if type_ not in _ANSWERS:
            continue
        if has_answer:
            why = 'There may be at most one condition with type "Issued", "Denied", or "Failed"'
            causes.append(invalid(f"{path}.type", type_, why))
        has_answer = True
        causes += validate_one_of(f"{path}.status", condition.get("status", ""), ("True",))
    return causes + validate_conditions(conditions_of(request), "status.conditions")


def _issued_errors(status: Document, spec: Document) -> list[Cause]:
    chain = status.get("certificateChain", "")
    if len(chain.encode()) > _CHAIN_BYTES_MAX:
        return [too_long(_CHAIN, _CHAIN_BYTES_MAX)]
    blocks = pem_blocks(chain)
    if not blocks:
        return [invalid(_CHAIN, chain, "issued certificate chain must contain at least one certificate")]
    if any(block.label != CERTIFICATE for block in blocks):
        return [invalid(_CHAIN, chain, "issued certificate chain must consist entirely of CERTIFICATE PEM blocks")]
    leaf, *intermediates = [block.certificate() for block in blocks]
    if leaf is None or not _has_readable_extensions(leaf):
        return [invalid(_CHAIN, chain, "leaf certificate does not parse as valid X.509")]
    if None in intermediates:
        return [invalid(_CHAIN, chain, "intermediate certificate does not parse as valid X.509")]
    causes = list(_alternative_name_errors(leaf))
    if not _has_requested_key(leaf, spec):
        return [*causes, invalid(_CHAIN, chain, "leaf certificate was not issued to the requested public key")]
    causes += _missing_time_errors(status)
    return causes or _time_errors(status, leaf, lifetime_s_max=spec["maxExpirationSeconds"])


def _has_readable_extensions(leaf: x509.Certificate) -> bool:
    try:
        _ = leaf.extensions  # They are parsed on first use.
    except ValueError, x509.DuplicateExtension, x509.UnsupportedGeneralNameType:
        return False
    return True


def _has_requested_key(leaf: x509.Certificate, spec: Document) -> bool:
    requested = x509.load_der_x509_csr(base64.b64decode(spec["stubPKCS10Request"])).public_key()
    try:
        return leaf.public_key() == requested
    except ValueError, UnsupportedAlgorithm:
        return False


def _alternative_name_errors(leaf: x509.Certificate) -> Iterator[Cause]:
    for extension in leaf.extensions:
        if not isinstance(extension.value, x509.SubjectAlternativeName):
            continue
        for name in extension.value.get_values_for_type(x509.DNSName):
            if not name:
                yield invalid(_CHAIN, name, "leaf certificate should not contain empty DNSName")
            if ".." in name:
                yield invalid(_CHAIN, name, "leaf certificate's DNSName should not contain '..'")
            if name != name.strip("."):
                yield invalid(_CHAIN, name, "leaf certificate's DNSName should not start or end with '.'")
        for address in extension.value.get_values_for_type(x509.RFC822Name):
            user, _, domain = parseaddr(address)[1].rpartition("@")
            if not user or not domain:
                yield invalid(_CHAIN, address, "leaf certificate should not contain invalid EmailAddress")


def _missing_time_errors(status: Document) -> Iterator[Cause]:
    for field in ("notBefore", "notAfter"):
        if not status.get(field):
            yield required(f"status.{field}", "must be present and consistent with the issued certificate")
    if not status.get("beginRefreshAt"):
        yield required("status.beginRefreshAt", "must be present and in the range [notbefore+10min, notafter-10min]")


def _time_errors(status: Document, leaf: x509.Certificate, *, lifetime_s_max: int) -> list[Cause]:
    start_s = leaf.not_valid_before_utc.timestamp()
    end_s = leaf.not_valid_after_utc.timestamp()
    for field, go_name, expected_s in (("notBefore", "NotBefore", start_s), ("notAfter", "NotAfter", end_s)):
        if timestamp_to_epoch_s(status[field]) != expected_s:
            why = f"must be set to the {go_name} time encoded in the leaf certificate"
            return [invalid(f"status.{field}", status[field], why)]

    lifetime_s = int(end_s - start_s)
    lifetime_ns = lifetime_s * 10**9  # as Go shows a duration
    if lifetime_s < POD_CERTIFICATE_LIFETIME_S_MIN:
        return [invalid(_CHAIN, lifetime_ns, "leaf certificate lifetime must be >= 1 hour")]
    if lifetime_s > lifetime_s_max:
        why = f"leaf certificate lifetime must be <= spec.maxExpirationSeconds ({lifetime_s_max})"
        return [invalid(_CHAIN, lifetime_ns, why)]

    refresh_at = status["beginRefreshAt"]
    if timestamp_to_epoch_s(refresh_at) < start_s + _REFRESH_MARGIN_S:
        return [invalid("status.beginRefreshAt", refresh_at, "must be at least 10 minutes after status.notBefore")]
    if timestamp_to_epoch_s(refresh_at) > end_s - _REFRESH_MARGIN_S:
        return [invalid("status.beginRefreshAt", refresh_at, "must be at least 10 minutes before status.notAfter")]
    return []
