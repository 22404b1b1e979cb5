"""Hides the values of the Secrets that any run of a sweep has seen, in all that the sweep prints or writes."""

import threading
from collections.abc import Iterable
from typing import Any

from minik8s.sweep.observation.objects import Document
from minik8s.timeline.secrets import new_redactor


class SecretValues:
    """A `Redactor` that the threads of a sweep share."""

    def __init__(self) -> None:
        self._redactor, self._lock = new_redactor(), threading.Lock()

    def add(self, documents: Iterable[Document]) -> None:
        """Remember the values of the Secrets among these objects."""
        with self._lock:
            self._redactor.add(documents)

    def hidden(self, documents: Iterable[Document]) -> list[Document]:
        """Return objects with digests in place of the values of Secrets. Equal values have equal digests."""
        with self._lock:
            return [self._redactor.secret(each) if each.get("kind") == "Secret" else each for each in documents]

    def text(self, text: str) -> str:
        """Return a text without copies of the values."""
        with self._lock:
            return self._redactor.text(text)

    def document(self, value: Any) -> Any:
        """Return a JSON value without copies of the values."""
        with self._lock:
            return self._redactor.document(value)
