"""Few values are listed."""

from tests.control.apiserver.rest.published import PATHS, document


def test_openapi_lists_the_enum_values_of_enum_fields():
    fields = {
        f"{name.rpartition('.')[2]}.{field}": schema.get("enum") or schema.get("items", {}).get("enum")
        for path in PATHS
        for name, component in document(path)["components"]["schemas"].items()
        for field, schema in component.get("properties", {}).items()
    }
    assert fields["PodSpec.restartPolicy"] == ["Always", "Never", "OnFailure"]
    assert fields["EndpointSlice.addressType"] == ["FQDN", "IPv4", "IPv6"]
    assert fields["NetworkPolicySpec.policyTypes"] == ["Egress", "Ingress"]
    assert "client auth" in fields["CertificateSigningRequestSpec.usages"]
    assert fields["PodSpec.nodeName"] is None
