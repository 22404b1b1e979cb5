"""Families and addresses of a Service on a cluster of one family."""

import pytest

from minik8s.control.apiserver.rules.clusterips import default_ip_families, validate_cluster_ips_update


def service(**spec):
    return {"spec": {"type": "ClusterIP", "selector": {"a": "b"}} | spec}


@pytest.mark.parametrize(
    ("spec", "policy", "families"),
    [
        ({}, "SingleStack", ["IPv4"]),
        ({"ipFamilyPolicy": "PreferDualStack"}, "PreferDualStack", ["IPv4"]),
        ({"clusterIP": "10.0.0.1", "clusterIPs": ["10.0.0.1"]}, "SingleStack", ["IPv4"]),
        ({"clusterIP": "None", "clusterIPs": ["None"]}, "SingleStack", ["IPv4"]),
        ({"clusterIP": "None", "clusterIPs": ["None"], "selector": None}, "RequireDualStack", ["IPv4", "IPv6"]),
    ],
    ids=["by itself", "both if there were", "by its address", "headless", "headless, with endpoints of its own"],
)
def test_ip_families_are_defaulted_from_the_spec(spec, policy, families):
    made = service(**spec)
    assert default_ip_families(made, None, ("IPv4",)) == []
    assert (made["spec"]["ipFamilyPolicy"], made["spec"]["ipFamilies"]) == (policy, families)


@pytest.mark.parametrize(
    ("spec", "field"),
    [
        ({"ipFamilyPolicy": "RequireDualStack"}, "spec.ipFamilyPolicy"),
        ({"ipFamilies": ["IPv6"]}, "spec.ipFamilies[0]"),
        ({"clusterIP": "fd00::1", "clusterIPs": ["fd00::1"]}, "spec.clusterIPs[0]"),
        ({"ipFamilies": ["IPv4", "IPv4"]}, "spec.ipFamilies[1]"),
        ({"clusterIP": "10.0.0.2", "clusterIPs": ["10.0.0.1"]}, "spec.clusterIPs"),
    ],
)
def test_ip_family_that_the_cluster_lacks_is_rejected(spec, field):
    assert field in [cause.field for cause in default_ip_families(service(**spec), None, ("IPv4",))]


def test_primary_cluster_ip_is_immutable():
    old = service(clusterIPs=["10.0.0.1"], ipFamilies=["IPv4"])
    assert validate_cluster_ips_update(old, old) == []
    other = service(clusterIPs=["10.0.0.2"], ipFamilies=["IPv6"])
    assert [cause.field for cause in validate_cluster_ips_update(other, old)] == [
        "spec.clusterIPs[0]",
        "spec.ipFamilies[0]",
    ]
    assert validate_cluster_ips_update(service(type="ExternalName"), old) == []


@pytest.mark.parametrize(
    ("before", "after", "policy", "fields"),
    [
        ("4", "46", "PreferDualStack", []),
        ("46", "4", "SingleStack", []),
        ("46", "4", "PreferDualStack", ["spec.ipFamilyPolicy", "spec.ipFamilyPolicy"]),
        ("46", "6", "SingleStack", ["spec.clusterIPs[0]", "spec.ipFamilies[0]"]),
        ("4", "64", "RequireDualStack", ["spec.clusterIPs[0]", "spec.ipFamilies[0]"]),
        ("46", "", "SingleStack", ["spec.clusterIPs[0]", "spec.ipFamilies[0]"]),
    ],
)
def test_secondary_cluster_ip_can_be_added_and_removed(before, after, policy, fields):
    addresses = {"4": "10.0.0.1", "6": "fd00::1"}
    old, new = (
        service(ipFamilies=[f"IPv{each}" for each in versions], clusterIPs=[addresses[each] for each in versions])
        for versions in (before, after)
    )
    new["spec"]["ipFamilyPolicy"] = policy
    assert [cause.field for cause in validate_cluster_ips_update(new, old)] == fields
