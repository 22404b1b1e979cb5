"""The installed nginx."""

import shutil
from collections.abc import Callable
from typing import Any

import pytest

NGINX = shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")


def with_nginx(test: Callable[..., Any]) -> Callable[..., Any]:
    """Marks a test that needs nginx."""
    return pytest.mark.long(pytest.mark.skipif(NGINX is None, reason="needs nginx")(test))
