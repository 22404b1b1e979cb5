"""The OpenID discovery documents: the public keys with which other systems can verify service account tokens.

Served by `rest.http` through `rest.discovery_documents`. As upstream, every ServiceAccount may read them.
"""

import msgspec

from minik8s.control.apiserver.authn.service_account_tokens import ServiceAccountTokenConfig

JWKS_PATH = "/openid/v1/jwks"
CONFIGURATION_PATH = "/.well-known/openid-configuration"


def build_discovery_documents(config: ServiceAccountTokenConfig, address: str) -> dict[str, tuple[bytes, str]]:
    """Returns (body, content type) by path, or {} if no tokens are issued. `address`: https://HOST:PORT."""
    if config.signing_key is None:
        return {}
    keys = {key.id: key for key in (config.signing_key.public, *config.keys)}
    algorithms = sorted({algorithm for key in keys.values() for algorithm in key.algorithms})
    configuration = {
        "issuer": config.issuers[0],
        "jwks_uri": config.jwks_uri or f"{address}{JWKS_PATH}",
        "response_types_supported": ["id_token"],
        "subject_types_supported": ["public"],
        "id_token_signing_alg_values_supported": algorithms,
    }
    jwks = {"keys": [key.to_jwk() for key in keys.values()]}
    return {
        JWKS_PATH: (msgspec.json.encode(jwks), "application/jwk-set+json"),
        CONFIGURATION_PATH: (msgspec.json.encode(configuration), "application/json"),
    }
