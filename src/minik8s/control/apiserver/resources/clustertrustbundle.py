"""ClusterTrustBundle: CA certificates that all pods may read. Defines its validation and table columns."""

from minik8s.api import certificates_v1
from minik8s.api.documents import Document, spec_of
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, too_long, validate_immutable
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.signers import trust_bundle_name_errors, validate_signer_name
from minik8s.control.apiserver.table_columns import NAME, NONE, Column
from minik8s.kit.crypto.pem_blocks import CERTIFICATE, PemBlock, pem_blocks

_BUNDLE_BYTES_MAX = 1024 * 1024


def _set_defaults(bundle: Document) -> None:
    bundle.setdefault("spec", {}).setdefault("trustBundle", "")


def _signer_name(bundle: Document) -> str:
    signer: str = spec_of(bundle).get("signerName", "")
    return signer


def _validate(bundle: Document) -> list[Cause]:
    signer = _signer_name(bundle)
    causes = []
    if name := bundle["metadata"].get("name"):
        causes += errors_to_invalid_causes("metadata.name", name, trust_bundle_name_errors(name, signer=signer))
    if signer:
        causes += validate_signer_name(signer, "spec.signerName")
    text = bundle["spec"]["trustBundle"]
    if len(text.encode()) > _BUNDLE_BYTES_MAX:
        return [*causes, too_long("spec.trustBundle", _BUNDLE_BYTES_MAX)]
    return causes + [invalid("spec.trustBundle", "<value omitted>", error) for error in _bundle_errors(text)]


def _bundle_errors(text: str) -> list[str]:
    blocks = pem_blocks(text)
    if not blocks:
        return ["at least one trust anchor must be provided"]
    if errors := [f"entry {index} {error}" for index, block in enumerate(blocks) if (error := _anchor_error(block))]:
        return errors
    positions: dict[bytes, list[str]] = {}
    for index, block in enumerate(blocks):
        positions.setdefault(block.der, []).append(str(index))
    repeated = [" ".join(indices) for indices in positions.values() if len(indices) > 1]
    return [f"duplicate trust anchor (indices [{indices}])" for indices in repeated]


def _anchor_error(block: PemBlock) -> str:
    """Returns why a block is not the certificate of a CA, or ""."""
    if block.label != CERTIFICATE:
        return f"has bad block type: {block.label}"
    if block.has_headers:
        return "has PEM block headers"
    if block.certificate() is None:
        return "does not parse as X.509"
    return "" if block.is_ca() else "does not have the CA bit set"


def _validate_update(new: Document, old: Document) -> list[Cause]:
    return validate_immutable("spec.signerName", _signer_name(new), _signer_name(old))


CLUSTERTRUSTBUNDLES = Resource(
    certificates_v1.CLUSTERTRUSTBUNDLES,
    needs_revision=True,
    hashed_version="v1beta1",
    columns=(NAME, Column("SignerName", description="The signer whose certificates the bundle verifies.")),
    cells=lambda bundle, now_s: [_signer_name(bundle) or NONE],
    default=_set_defaults,
    validate=_validate,
    validate_update=_validate_update,
    validate_name=lambda name: None,  # The rule depends on the signer, so `validate` has it.
    fields=lambda bundle: {"spec.signerName": _signer_name(bundle)},
    has_generation=False,
)
