"""One browser, one cluster and one `minik8s ui` for all tests of the page."""

from collections.abc import Iterator

import pytest

from minik8s.testing.cluster import Cluster
from tests.tools.ui.browser import Browser, chromium
from tests.tools.ui.serving import served


@pytest.fixture(scope="package")
def window() -> Iterator[Browser]:
    with chromium() as opened:
        opened.resize(1440, 900)
        yield opened


@pytest.fixture
def browser(window: Browser) -> Iterator[Browser]:
    """No test may leave errors in the console."""
    yield window
    errors = window.errors()
    window.open("about:blank")  # A live page would go on drawing.
    assert errors == []


@pytest.fixture(scope="package")
def cluster() -> Iterator[Cluster]:
    with Cluster(apiservers=1, nodes=1, engine="fake") as running:
        yield running


@pytest.fixture(scope="package")
def url(cluster: Cluster) -> Iterator[str]:
    with served(cluster) as address:
        yield address
