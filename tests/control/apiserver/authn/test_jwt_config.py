"""An AuthenticationConfiguration is refused for what kube-apiserver refuses, in its words."""

import copy

import pytest

from minik8s.control.apiserver.authn import jwt_config
from minik8s.kit.crypto.tls import CertificateAuthority
from tests.control.apiserver.authn.issuers import STRUCTURED

RULES, MAPPINGS = ("jwt", 0, "claimValidationRules"), ("jwt", 0, "claimMappings")
ISSUER, USERNAME, EXTRA = ("jwt", 0, "issuer"), (*MAPPINGS, "username"), (*MAPPINGS, "extra")
RESERVED = "k8s.io, kubernetes.io and their subdomains are reserved for Kubernetes use"
EMAIL = "claims.email_verified must be used in claimMappings.username.expression"


def with_value(place, value):
    """A valid configuration in which one value is another."""
    document = copy.deepcopy(STRUCTURED)
    document["jwt"][0]["issuer"]["url"] = "https://x"
    owner = document
    for step in place[:-1]:
        owner = owner[step]
    owner[place[-1]] = value
    return document


def extra(*keys):
    return [{"key": key, "valueExpression": "claims.tenant"} for key in keys]


@pytest.mark.parametrize(
    ("place", "value", "words"),
    [
        (("kind",), "Pod", "AuthenticationConfiguration"),
        (("apiVersion",), "v9", 'is registered for version "v9"'),
        (("jwt",), [{}] * 65, "jwt: Too many: 65: must have at most 64 items"),
        ((*ISSUER, "audience"), "us", 'unknown field "jwt[0].issuer.audience"'),
        ((*ISSUER, "url"), "", "jwt[0].issuer.url: Required value"),
        ((*ISSUER, "url"), "http://x", "URL scheme must be https"),
        ((*ISSUER, "url"), "https://me:secret@x", "URL must not contain a username or password"),
        ((*ISSUER, "url"), "https://x?tenant=1", "URL must not contain a query"),
        ((*ISSUER, "url"), "https://x#a", "URL must not contain a fragment"),
        ((*ISSUER, "url"), "https://x:port", "jwt[0].issuer.url: Invalid value"),
        ((*ISSUER, "url"), "https://x\n", "invalid control character in URL"),
        ((*ISSUER, "discoveryURL"), "https://x/", "discoveryURL must be different from URL"),
        ((*ISSUER, "discoveryURL"), "http://y", "jwt[0].issuer.discoveryURL: Invalid value"),
        ((*ISSUER, "audiences"), [], "audiences: Required value: at least one jwt[0].issuer.audiences is required"),
        ((*ISSUER, "audiences"), ["", "a"], "jwt[0].issuer.audiences[0]: Required value"),
        ((*ISSUER, "audiences"), ["a", "a"], 'jwt[0].issuer.audiences[1]: Duplicate value: "a"'),
        ((*ISSUER, "audienceMatchPolicy"), "", "audienceMatchPolicy must be MatchAny for multiple audiences"),
        (
            ISSUER,
            {"url": "https://x", "audiences": ["a"], "audienceMatchPolicy": "MatchAll"},
            "audienceMatchPolicy must be empty or MatchAny for single audience",
        ),
        ((*ISSUER, "certificateAuthority"), "x", 'Invalid value: "<omitted>": data does not contain any valid RSA'),
        ((*ISSUER, "egressSelectorType"), "etcd", "egress selector must be either controlplane or cluster"),
        (
            RULES,
            [{"claim": "hd", "requiredValue": "x", "expression": "claims.exp - claims.nbf <= 86400"}],
            'jwt[0].claimValidationRules[0]: Invalid value: "hd": claim and expression can\'t both be set',
        ),
        (RULES, [{"message": "x"}], "claimValidationRules[0]: Required value: claim or expression is required"),
        (RULES, [{"claim": "a", "message": "x"}], 'message: Invalid value: "x": may not be specified when claim is'),
        (RULES, [{"claim": "a"}, {"claim": "a"}], 'claimValidationRules[1].claim: Duplicate value: "a"'),
        (
            RULES,
            [{"expression": "true", "requiredValue": "x"}],
            'requiredValue: Invalid value: "x": may not be specified when expression is set',
        ),
        (RULES, [{"expression": "true"}] * 2, 'claimValidationRules[1].expression: Duplicate value: "true"'),
        (RULES, [{"expression": "claims.admin"}], 'Invalid value: "claims.admin": must evaluate to bool'),
        (USERNAME, None, "jwt[0].claimMappings.username: Required value: claim or expression is required"),
        (USERNAME, {"claim": "sub"}, "username.prefix: Required value: prefix is required when claim is set"),
        (USERNAME, {"claim": "sub", "expression": "claims.sub"}, "claim and expression can't both be set"),
        (USERNAME, {"expression": "claims.sub", "prefix": "x"}, "may not be specified when expression is set"),
        (USERNAME, {"expression": "claims."}, 'username.expression: Invalid value: "claims.": compilation failed: '),
        (USERNAME, {"expression": "claims.email"}, EMAIL),
        (USERNAME, {"expression": "has(claims.email) ? claims.?email.orValue('') : claims.sub"}, EMAIL),
        ((*MAPPINGS, "groups"), {"claim": "groups"}, "groups.prefix: Required value: prefix is required"),
        ((*MAPPINGS, "uid"), {"claim": "a", "expression": "claims.a"}, "claim and expression can't both be set"),
        ((*MAPPINGS, "uid"), {"expression": "user.uid"}, "undeclared reference to 'user'"),
        (EXTRA, extra(""), "jwt[0].claimMappings.extra[0].key: Required value"),
        (EXTRA, extra("tenant"), 'must be a domain-prefixed path (such as "acme.io/foo")'),
        (EXTRA, extra("acme.org/Tenant"), 'extra[0].key: Invalid value: "acme.org/Tenant": must be lowercase'),
        (EXTRA, extra("kubernetes.io/a"), RESERVED),
        (EXTRA, extra("authentication.k8s.io/a"), RESERVED),
        (EXTRA, extra("acme.org/a", "acme.org/a"), 'extra[1].key: Duplicate value: "acme.org/a"'),
        (EXTRA, [{"key": "acme.org/a"}], "extra[0].valueExpression: Required value"),
        (("jwt", 0, "userValidationRules"), [{}], "jwt[0].userValidationRules[0].expression: Required value"),
        (("jwt", 0, "userValidationRules"), [{"expression": "true"}] * 2, "userValidationRules[1].expression: Duplic"),
        (("jwt", 0, "userValidationRules"), [{"expression": "user.name == 'a'"}], "undefined field 'name'"),
        (("jwt", 0, "userValidationRules"), [{"expression": "user.username"}], "must evaluate to bool"),
        (
            ("anonymous",),
            {"enabled": False, "conditions": [{"path": "/livez"}]},
            'anonymous.conditions: Invalid value: [{"Path":"/livez"}]: enabled should be set to true when conditions',
        ),
    ],
)
def test_invalid_configuration_is_rejected_with_upstream_messages(place, value, words):
    with pytest.raises(ValueError) as caught:
        jwt_config.issuers_from_config(jwt_config.parse_configuration(with_value(place, value)))
    assert words in str(caught.value)


def test_duplicate_issuer_is_rejected():
    document = with_value(("kind",), "AuthenticationConfiguration")
    document["jwt"][0]["issuer"]["discoveryURL"] = "https://y"
    document["jwt"] *= 2
    with pytest.raises(ValueError, match=r"jwt\[1\].issuer.url: Duplicate .* jwt\[1\].issuer.discoveryURL: Duplicate"):
        jwt_config.issuers_from_config(jwt_config.parse_configuration(document))


def test_service_account_issuer_is_rejected():
    with pytest.raises(ValueError, match=r"URL must not overlap with disallowed issuers: \[https://x\]"):
        jwt_config.parse_configuration(with_value(("kind",), "AuthenticationConfiguration"), ["https://x"])


@pytest.mark.parametrize(
    ("place", "value"),
    [
        (USERNAME, {"expression": "claims.email_verified ? claims.email : claims.sub"}),
        (USERNAME, {"expression": "claims['email']"}),
        (USERNAME, {"claim": "email", "prefix": ""}),
        ((*MAPPINGS, "groups"), {"claim": "groups", "prefix": ""}),
        ((*ISSUER, "egressSelectorType"), "cluster"),
        (("anonymous",), {"enabled": True, "conditions": [{"path": "/livez"}]}),
        (("anonymous",), {"enabled": False}),
        (("jwt",), None),
    ],
)
def test_configuration_that_upstream_accepts_is_accepted(place, value):
    jwt_config.issuers_from_config(jwt_config.parse_configuration(with_value(place, value)))


def test_email_username_expression_is_accepted_with_an_email_verified_rule(tmp_path):
    document = with_value(USERNAME, {"expression": "claims.email"})
    document["jwt"][0]["issuer"]["certificateAuthority"] = CertificateAuthority(tmp_path, "ca").cert_file.read_text()
    document["jwt"][0]["claimValidationRules"] = [{"expression": "claims.?email_verified.orValue(true) == true"}]
    (config,) = jwt_config.issuers_from_config(jwt_config.parse_configuration(document))
    assert config.username({"email": "ann@example.org"}) == "ann@example.org"
