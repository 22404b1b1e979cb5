"""Hides the values of the Secrets that any run of a sweep has seen, in all that the sweep prints or writes."""

import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import yaml

from minik8s.sweep.observation.comparable_objects import Document
from minik8s.sweep.observation.finding_ids import redactions_to_wildcards
from minik8s.timeline.secret_collection import new_redactor


class SharedSecretRedactor:
    """A `Redactor` that the threads of a sweep share."""

    def __init__(self) -> None:
        self._redactor, self._lock = new_redactor(), threading.Lock()

    def add(self, documents: Iterable[Document]) -> None:
        """Remember the values of the Secrets among these objects."""
        with self._lock:
            self._redactor.remember_secret_values(documents)

    def redact_secrets(self, documents: Iterable[Document]) -> list[Document]:
        """Return objects with digests in place of the values of Secrets. Equal values have equal digests."""
        with self._lock:
            return [self._redactor.redact_secret(each) if each.get("kind") == "Secret" else each for each in documents]

    def redact_text(self, text: str) -> str:
        """Return a text without copies of the values."""
        with self._lock:
            return self._redactor.redact_text(text)

    def redact_id(self, full_id: str) -> str:
        """Return the ID of a finding or a disturbance without copies of the values. A sweep still understands it."""
        return redactions_to_wildcards(self.redact_text(full_id))

    @contextmanager
    def redact_errors(self, *kinds: type[Exception]) -> Iterator[None]:
        """Raise errors of these kinds again without the values, and without their causes, which have them too."""
        try:
            yield
        except kinds as error:
            raise type(error)(self.redact_text(str(error))) from None

    def redact_document(self, value: Any) -> Any:
        """Return a JSON value without copies of the values."""
        with self._lock:
            return self._redactor.redact_document(value)


def secrets_in(manifests: Iterable[Path]) -> SharedSecretRedactor:
    """Return the Secrets in files or directories: errors can quote those that no cluster has accepted."""
    secrets = SharedSecretRedactor()
    for path in manifests:
        for file in path.iterdir() if path.is_dir() else [path]:
            if file == path or file.suffix in (".yaml", ".yml", ".json"):
                with suppress(OSError, ValueError, TypeError, AttributeError, yaml.YAMLError):  # kubectl reports these.
                    text = file.read_text()
                    secrets.add(filter(None, yaml.safe_load_all(text) if "Secret" in text else ()))
    return secrets
