"""Definitions of earlier releases that nothing replaces. Programs reach them by their old names (`old_names`)."""

from typing import Any

from minik8s.api.redaction import Redactor

# The kubelet does not read these delays: it sends each status of a pod at once.
STARTING_S = 0.25
SIMULATED_STARTING_S = 5.0


def without_values(secret: dict[str, Any], salt: bytes) -> dict[str, Any]:
    """Returns a Secret with the size and a digest of each value in its place."""
    return Redactor(salt).redact_secret(secret)
