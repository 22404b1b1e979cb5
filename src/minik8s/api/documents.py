"""Kubernetes objects as plain JSON documents."""

from typing import Any

Document = dict[str, Any]  # a JSON object: a whole Kubernetes object, or a part of one
