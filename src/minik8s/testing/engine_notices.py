"""The notice about the pods that a test cluster refuses."""

from pathlib import Path

from minik8s.cluster.directory import runtime_notes
from minik8s.testing import notices


def tell_of_missing_namespaces(directory: Path) -> None:
    """Report it if the running cluster in `directory` has no user namespaces."""
    if warning := runtime_notes.isolation_warning(directory):
        notices.tell(warning, subject="namespaces")
