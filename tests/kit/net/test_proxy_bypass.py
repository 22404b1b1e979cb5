"""Which variables keep programs away from a proxy, and when the user is warned."""

import pytest

from minik8s.kit.net.proxy_bypass import bypass_proxy, proxy_warning

PROXY = {"https_proxy": "http://user:secret@127.0.0.1:1"}


def test_without_a_proxy_nothing_is_added_or_said() -> None:
    assert (bypass_proxy({"NO_PROXY": "a"}), proxy_warning({})) == ({}, "")


def test_exceptions_of_the_user_stay() -> None:
    added = bypass_proxy(PROXY | {"NO_PROXY": "a, b", "no_proxy": "b,c"}, [".svc"])
    assert added["NO_PROXY"] == added["no_proxy"] == "a,b,c,localhost,127.0.0.1,127.0.0.0/8,.svc"
    assert bypass_proxy(PROXY | {"no_proxy": "*"})["no_proxy"] == "*"


@pytest.mark.parametrize("exceptions", [{}, {"NO_PROXY": "localhost"}, {"NO_PROXY": "127.0.0.1", "no_proxy": "a"}])
def test_warning_names_the_variable_and_ends_with_the_bypass(exceptions: dict[str, str]) -> None:
    environment = PROXY | exceptions
    assert proxy_warning(environment).startswith("https_proxy is set")
    assert "secret" not in proxy_warning(environment)
    assert not proxy_warning(environment | bypass_proxy(environment))
