"""Hosts with ports."""

import pytest

from minik8s.kit.net.canonical_address import split_host_port


@pytest.mark.parametrize(("text", "host"), [("Shop.example:80", "shop.example"), ("[fd00::1]:80", "fd00::1")])
def test_host_is_split_from_its_port(text: str, host: str) -> None:
    assert split_host_port(text) == (host, 80)


@pytest.mark.parametrize("text", ["", "a", "a:", ":80", "a:0", "a:65536", "a:+1", "a:80/b", "u@a:80", "fd00::1:80"])
def test_text_that_is_not_a_host_with_a_port_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match=r"(?i)port"):
        split_host_port(text)
