"""Others find our keys where OpenID discovery says."""

import msgspec

from minik8s.control.apiserver.authn import openid_discovery
from minik8s.control.apiserver.resource_registry import ServedResources
from minik8s.control.apiserver.rest.discovery_documents import DiscoveryDocuments
from minik8s.kit.crypto import jws
from tests.control.apiserver.authn.tokens import ISSUER, accounts, signing_key


def test_openid_discovery_points_to_the_signing_keys():
    found = openid_discovery.build_discovery_documents(accounts(), "https://127.0.0.1:6443")
    configuration = msgspec.json.decode(found["/.well-known/openid-configuration"][0])
    assert configuration == {
        "issuer": ISSUER,
        "jwks_uri": "https://127.0.0.1:6443/openid/v1/jwks",
        "response_types_supported": ["id_token"],
        "subject_types_supported": ["public"],
        "id_token_signing_alg_values_supported": ["ES256"],
    }
    body, content_type = found["/openid/v1/jwks"]
    assert content_type == "application/jwk-set+json"
    (jwk,) = msgspec.json.decode(body)["keys"]
    assert jws.key_from_jwk(jwk).key.public_numbers() == signing_key().public.key.public_numbers()
    assert "d" not in jwk
    assert openid_discovery.build_discovery_documents(accounts(signing_key=None), "") == {}


def test_keys_may_be_cached_for_an_hour():
    documents = openid_discovery.build_discovery_documents(accounts(), "https://127.0.0.1:6443")
    served = DiscoveryDocuments(ServedResources(()), documents)
    assert served.find(openid_discovery.JWKS_PATH, "").cache_control == "public, max-age=3600"
