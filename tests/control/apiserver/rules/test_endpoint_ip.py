"""Addresses that no endpoint can have."""

import pytest

from minik8s.control.apiserver.rules.endpoint_ip import endpoint_ip_errors, is_loopback, special_ip_errors


@pytest.mark.parametrize(
    ("address", "why"),
    [
        ("10.0.0.1", ""),
        ("0.0.0.0", "unspecified"),
        ("::", "unspecified"),
        ("169.254.1.1", "link-local range"),
        ("fe80::1", "link-local range"),
        ("224.0.0.9", "link-local multicast"),
        ("224.0.1.9", ""),
        ("ff02::1", "link-local multicast"),
        ("127.0.0.1", ""),
        ("::ffff:169.254.1.1", "link-local range"),
    ],
)
def test_unspecified_and_link_local_endpoint_ips_are_rejected(address, why):
    errors = special_ip_errors(address)
    assert bool(errors) == bool(why)
    assert all(why in error for error in errors)


def test_loopback_addresses_are_rejected_as_endpoints():
    assert [is_loopback(text) for text in ("127.9.9.9", "::1", "::ffff:127.0.0.1", "10.0.0.1", "x")] == [
        *(True, True, True),
        *(False, False),
    ]
    assert endpoint_ip_errors("127.0.0.1") == ["may not be in the loopback range (127.0.0.0/8, ::1/128)"]
