"""The fields of upstream's AuthenticationConfiguration file. Pure.

As k8s.io/apiserver/pkg/apis/apiserver/v1/types.go. `jwt_config` reads the file, `configuration_validation` validates
it.
"""

import msgspec

from minik8s.api.encoding import config_files


class _StrictStruct(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A part of the file that rejects unknown fields. An empty string equals an absent field, as in Go."""


class Issuer(_StrictStruct, frozen=True):
    """The URL, CA and audiences of a token issuer."""

    url: str = ""
    discoveryURL: str = ""
    certificateAuthority: str = ""
    audiences: tuple[str, ...] = ()
    audienceMatchPolicy: str = ""
    egressSelectorType: str = ""


class ClaimOrExpression(_StrictStruct, frozen=True):
    """A value from a token: a claim, or a CEL expression over the claims."""

    claim: str = ""
    expression: str = ""


class PrefixedClaimOrExpression(ClaimOrExpression, frozen=True):
    """A value from a token, with the prefix that is added to a claim. The prefix may be empty."""

    prefix: str | None = None


class ExtraMapping(_StrictStruct, frozen=True):
    """An extra attribute of the user, from a CEL expression over the claims."""

    key: str = ""
    valueExpression: str = ""


class ClaimMappings(_StrictStruct, frozen=True):
    """How the claims of a token become the attributes of a user."""

    username: PrefixedClaimOrExpression = PrefixedClaimOrExpression()
    groups: PrefixedClaimOrExpression = PrefixedClaimOrExpression()
    uid: ClaimOrExpression = ClaimOrExpression()
    extra: tuple[ExtraMapping, ...] = ()


class ClaimValidationRule(ClaimOrExpression, frozen=True):
    """A required claim value, or a CEL expression over the claims that must be true."""

    requiredValue: str = ""
    message: str = ""


class UserValidationRule(_StrictStruct, frozen=True):
    """A CEL expression over the user that must be true."""

    expression: str = ""
    message: str = ""


class JwtAuthenticator(_StrictStruct, frozen=True):
    """A token issuer, with the mappings and validation rules for its tokens."""

    issuer: Issuer = Issuer()
    claimValidationRules: tuple[ClaimValidationRule, ...] = ()
    claimMappings: ClaimMappings = ClaimMappings()
    userValidationRules: tuple[UserValidationRule, ...] = ()


class AnonymousCondition(_StrictStruct, frozen=True):
    """A path that is open to anonymous requests."""

    path: str = ""


class AnonymousAuthConfig(_StrictStruct, frozen=True):
    """Whether anonymous requests are allowed; with conditions, only for these paths."""

    enabled: bool = False
    conditions: tuple[AnonymousCondition, ...] = ()


class AuthenticationConfiguration(config_files.VersionedConfig, frozen=True):
    """The content of an AuthenticationConfiguration file: token issuers, and the settings for anonymous requests."""

    jwt: tuple[JwtAuthenticator, ...] = ()
    anonymous: AnonymousAuthConfig | None = None
