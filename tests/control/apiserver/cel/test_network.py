"""URLs, addresses and ranges of them."""

import pytest

from tests.control.apiserver.cel.evaluation import failure, holds

TRUE = r"""
url('https://example.com:80/path?a=1&a=2').getPort() == '80'
url('https://example.com/x').getHost() == 'example.com'
url('https://[::1]:80/').getHostname() == '::1' && url('/a').getScheme() == '' && isURL('https://a/') && !isURL('a b')
url('https://example.com/p?k=a&k=b').getQuery()['k'] == ['a', 'b']
ip('127.0.0.1').family() == 4 && ip('::1').isLoopback()
isIP('1.2.3.4') && !isIP('1.2.3.04') && ip.isCanonical('::1')
ip('127.0.0.1') == ip('127.0.0.1') && ip('8.8.8.8').isGlobalUnicast() && string(ip('::1')) == '::1'
cidr('192.168.0.0/24').containsIP('192.168.0.1') && !cidr('192.168.0.0/24').containsIP(ip('192.168.1.1'))
cidr('192.168.0.0/16').containsCIDR('192.168.10.0/24') && cidr('10.0.0.5/8').masked() == cidr('10.0.0.0/8')
cidr('10.0.0.0/8').prefixLength() == 8 && isCIDR('::/0')
!isCIDR('10.0.0.0/33') && cidr('10.0.0.5/8').ip() == ip('10.0.0.5')
"""


@pytest.mark.parametrize("source", TRUE.strip().splitlines())
def test_url_ip_and_cidr_functions_return_the_expected_results(source):
    assert holds(source)


def test_failed_evaluation_reports_the_reason():
    assert "parse error" in failure("ip('x')")
