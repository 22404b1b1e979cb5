"""Validates an AuthenticationConfiguration, with upstream's messages. Pure.

As k8s.io/apiserver/pkg/apis/apiserver/validation/validation.go, with the same order, paths and messages.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from urllib.parse import urlsplit

from cryptography import x509

from minik8s.api.errors import Cause
from minik8s.api.validation_causes import duplicate, invalid, required
from minik8s.control.apiserver.authn.configuration import (
    AuthenticationConfiguration,
    ClaimMappings,
    ClaimValidationRule,
    ExtraMapping,
    Issuer,
    JwtAuthenticator,
    PrefixedClaimOrExpression,
    UserValidationRule,
)
from minik8s.control.apiserver.bodies.validation_causes import too_many
from minik8s.control.apiserver.rules.domain_prefixed_path import validate_domain_path

_ISSUERS_MAX = 64
_RESERVED_DOMAINS = ("kubernetes.io", "k8s.io")
_BOTH = "claim and expression can't both be set"
_NEITHER = "claim or expression is required"
_UNVERIFIED = (
    "claims.email_verified must be used in claimMappings.username.expression or "
    "claimMappings.extra[*].valueExpression or claimValidationRules[*].expression when claims.email is used in "
    "claimMappings.username.expression"
)


def validate_configuration(
    config: AuthenticationConfiguration, disallowed_issuers: Collection[str] = ()
) -> list[Cause]:
    """Returns the errors in a configuration. `disallowed_issuers` are those of service account tokens."""
    if len(config.jwt) > _ISSUERS_MAX:
        return [too_many("jwt", len(config.jwt), _ISSUERS_MAX)]
    causes: list[Cause] = []
    urls: list[str] = []
    discovery_urls: list[str] = []
    for index, authenticator in enumerate(config.jwt):
        path, issuer = f"jwt[{index}]", authenticator.issuer
        causes += _JwtAuthenticatorValidator(authenticator, path).validate(disallowed_issuers)
        causes += _duplicate_value_errors(f"{path}.issuer.url", issuer.url, urls)
        if issuer.discoveryURL:
            causes += _duplicate_value_errors(f"{path}.issuer.discoveryURL", issuer.discoveryURL, discovery_urls)
    anonymous = config.anonymous
    if anonymous and anonymous.conditions and not anonymous.enabled:
        conditions = [{"Path": condition.path} for condition in anonymous.conditions]
        causes.append(
            invalid("anonymous.conditions", conditions, "enabled should be set to true when conditions are defined")
        )
    return causes


class _JwtAuthenticatorValidator:
    """Validates the configuration of one token issuer, and tracks which claims the expressions use."""

    def __init__(self, authenticator: JwtAuthenticator, path: str) -> None:
        self._authenticator = authenticator
        self._path = path
        self._uses_email = False
        self._uses_email_verified = False

    def validate(self, disallowed_issuers: Collection[str]) -> Iterator[Cause]:
        authenticator, path = self._authenticator, self._path
        yield from _issuer_errors(authenticator.issuer, f"{path}.issuer", disallowed_issuers)
        yield from self._claim_rule_errors(authenticator.claimValidationRules, f"{path}.claimValidationRules")
        yield from self._claim_mapping_errors(authenticator.claimMappings, f"{path}.claimMappings")
        yield from _user_rule_errors(authenticator.userValidationRules, f"{path}.userValidationRules")

    def _claim_rule_errors(self, rules: Sequence[ClaimValidationRule], path: str) -> Iterator[Cause]:
        claims: list[str] = []
        expressions: list[str] = []
        for index, rule in enumerate(rules):
            at = f"{path}[{index}]"
            if rule.claim and rule.expression:
                yield invalid(at, rule.claim, _BOTH)
            elif rule.claim:
                if rule.message:
                    yield invalid(f"{at}.message", rule.message, "may not be specified when claim is set")
                yield from _duplicate_value_errors(f"{at}.claim", rule.claim, claims)
            elif rule.expression:
                if rule.requiredValue:
                    why = "may not be specified when expression is set"
                    yield invalid(f"{at}.requiredValue", rule.requiredValue, why)
                if repeated := _duplicate_value_errors(f"{at}.expression", rule.expression, expressions):
                    yield from repeated
                else:
                    yield from self._claims_expression_errors(rule.expression, f"{at}.expression", is_condition=True)
            else:
                yield required(at, _NEITHER)

    def _claim_mapping_errors(self, mappings: ClaimMappings, path: str) -> Iterator[Cause]:
        username, uid = mappings.username, mappings.uid
        yield from self._prefixed_claim_errors(username, f"{path}.username", is_required=True)
        yield from self._prefixed_claim_errors(mappings.groups, f"{path}.groups", is_required=False)
        if uid.claim and uid.expression:
            yield invalid(f"{path}.uid", "", _BOTH)
        elif uid.expression:
            yield from _validate_expression(uid.expression, f"{path}.uid.expression")[0]
        keys: list[str] = []
        for index, extra in enumerate(mappings.extra):
            yield from self._extra_mapping_errors(extra, f"{path}.extra[{index}]", keys)
        if self._uses_email and not self._uses_email_verified:
            yield invalid(f"{path}.username.expression", username.expression, _UNVERIFIED)

    def _prefixed_claim_errors(
        self, mapping: PrefixedClaimOrExpression, path: str, *, is_required: bool
    ) -> Iterator[Cause]:
        if mapping.claim and mapping.expression:
            yield invalid(path, "", _BOTH)
        elif mapping.expression:
            errors, claims = _validate_expression(mapping.expression, f"{path}.expression")
            if mapping.prefix is not None:
                errors.insert(
                    0, invalid(f"{path}.prefix", mapping.prefix, "may not be specified when expression is set")
                )
            yield from errors
            if is_required and not errors:  # An email address only matters as the user's name.
                self._uses_email |= "email" in claims
                self._uses_email_verified |= "email_verified" in claims
        elif mapping.claim:
            if mapping.prefix is None:
                why = "prefix is required when claim is set. It can be set to an empty string to disable prefixing"
                yield required(f"{path}.prefix", why)
        elif is_required:
            yield required(path, _NEITHER)

    def _extra_mapping_errors(self, extra: ExtraMapping, path: str, keys: list[str]) -> Iterator[Cause]:
        at, key = f"{path}.key", extra.key
        yield from validate_domain_path(key, at) if key else [required(at)]
        if key != key.lower():
            yield invalid(at, key, "must be lowercase")
        domain = key.partition("/")[0] if "/" in key else ""
        if any(f".{domain}".endswith(f".{reserved}") for reserved in _RESERVED_DOMAINS):
            yield invalid(at, key, "k8s.io, kubernetes.io and their subdomains are reserved for Kubernetes use")
        if repeated := _duplicate_value_errors(at, key, keys):
            yield from repeated
        elif not extra.valueExpression:
            yield required(f"{path}.valueExpression")
        else:
            yield from self._claims_expression_errors(extra.valueExpression, f"{path}.valueExpression")

    def _claims_expression_errors(self, expression: str, path: str, *, is_condition: bool = False) -> list[Cause]:
        errors, claims = _validate_expression(expression, path, is_condition=is_condition)
        self._uses_email_verified |= "email_verified" in claims
        return errors


def _issuer_errors(issuer: Issuer, path: str, disallowed_issuers: Collection[str]) -> Iterator[Cause]:
    url, discovery_url = issuer.url, issuer.discoveryURL
    if url:
        if url in disallowed_issuers:
            listed = " ".join(sorted(disallowed_issuers))
            yield invalid(f"{path}.url", url, f"URL must not overlap with disallowed issuers: [{listed}]")
        yield from _url_errors(url, f"{path}.url")
    else:
        yield required(f"{path}.url")
    if discovery_url:
        if url and url.rstrip("/") == discovery_url.rstrip("/"):
            yield invalid(f"{path}.discoveryURL", discovery_url, "discoveryURL must be different from URL")
        yield from _url_errors(discovery_url, f"{path}.discoveryURL")
    yield from _audience_errors(issuer, path)
    if issuer.certificateAuthority:
        try:
            x509.load_pem_x509_certificates(issuer.certificateAuthority.encode())
        except ValueError:
            why = "data does not contain any valid RSA or ECDSA certificates"
            yield invalid(f"{path}.certificateAuthority", "<omitted>", why)
    if issuer.egressSelectorType not in ("", "controlplane", "cluster"):
        why = "egress selector must be either controlplane or cluster"
        yield invalid(f"{path}.egressSelectorType", issuer.egressSelectorType, why)


def _url_errors(url: str, path: str) -> Iterator[Cause]:
    try:
        if any(character < " " or character == "\x7f" for character in url):  # Python's URL parser would drop them.
            raise ValueError("net/url: invalid control character in URL")
        parts = urlsplit(url)
        _ = parts.port
    except ValueError as error:
        yield invalid(path, url, f"parse {url!r}: {error}")
        return
    if parts.scheme != "https":
        yield invalid(path, url, "URL scheme must be https")
    if "@" in parts.netloc:
        yield invalid(path, url, "URL must not contain a username or password")
    if parts.query:
        yield invalid(path, url, "URL must not contain a query")
    if parts.fragment:
        yield invalid(path, url, "URL must not contain a fragment")


def _audience_errors(issuer: Issuer, path: str) -> Iterator[Cause]:
    at, policy = f"{path}.audiences", issuer.audienceMatchPolicy
    if not issuer.audiences:
        yield required(at, f"at least one {at} is required")
        return
    seen: list[str] = []
    for index, audience in enumerate(issuer.audiences):
        if not audience:
            yield required(f"{at}[{index}]")
        yield from _duplicate_value_errors(f"{at}[{index}]", audience, seen)
    if len(issuer.audiences) > 1 and policy != "MatchAny":
        why = "audienceMatchPolicy must be MatchAny for multiple audiences"
        yield invalid(f"{path}.audienceMatchPolicy", policy, why)
    elif policy not in ("", "MatchAny"):
        why = "audienceMatchPolicy must be empty or MatchAny for single audience"
        yield invalid(f"{path}.audienceMatchPolicy", policy, why)


def _user_rule_errors(rules: Sequence[UserValidationRule], path: str) -> Iterator[Cause]:
    seen: list[str] = []
    for index, rule in enumerate(rules):
        at = f"{path}[{index}].expression"
        if not rule.expression:
            yield required(at)
        elif repeated := _duplicate_value_errors(at, rule.expression, seen):
            yield from repeated
        else:
            yield from _validate_expression(rule.expression, at, over="user", is_condition=True)[0]


def _duplicate_value_errors(path: str, value: str, seen: list[str]) -> list[Cause]:
    """Returns a cause if this value has been passed before."""
    causes = [duplicate(path, value)] if value in seen else []
    seen.append(value)
    return causes


def _validate_expression(
    expression: str, path: str, *, over: str = "claims", is_condition: bool = False
) -> tuple[list[Cause], set[str]]:
    """Returns the errors in an expression over `claims` or `user`, and the fields of the variable that it uses."""
    from minik8s.control.apiserver.cel import CelError, syntax_nodes  # Imported late: few clusters use it.
    from minik8s.control.apiserver.cel.checker import check_expression
    from minik8s.control.apiserver.cel.environments import USER_INFO
    from minik8s.control.apiserver.cel.types import BOOL, DYN, CelType, map_of

    variables: Mapping[str, CelType] = {"claims": map_of(DYN), "user": USER_INFO}
    try:
        checked = check_expression(expression, {over: variables[over]})
    except CelError as error:
        return [invalid(path, expression, f"compilation failed: {error.message}")], set()
    if is_condition and checked.result_type != BOOL:
        return [invalid(path, expression, "must evaluate to bool")], set()
    return [], syntax_nodes.referenced_fields(over, checked.root)
