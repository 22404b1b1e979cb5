"""Signed tokens: ours are read by others and theirs by us, and nothing else is."""

import base64
import json

import jwt
import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from hypothesis import given, settings
from hypothesis import strategies as st

from minik8s.kit.crypto import jws
from minik8s.kit.crypto.jws import BadKey, BadToken, SigningKey, verification_key

KEYS = {
    "RS256": rsa.generate_private_key(65537, 2048),
    "ES256": ec.generate_private_key(ec.SECP256R1()),
    "ES384": ec.generate_private_key(ec.SECP384R1()),
    "ES512": ec.generate_private_key(ec.SECP521R1()),
}
CLAIMS = {"sub": "x", "exp": 4_000_000_000, "n": [1, {"a": None}]}
PEM, PLAIN = serialization.Encoding.PEM, serialization.NoEncryption()
FORMS = serialization.PrivateFormat


@pytest.mark.parametrize("algorithm", KEYS)
def test_signed_tokens_interoperate_with_pyjwt_in_both_directions(algorithm):
    key = KEYS[algorithm]
    ours = SigningKey(key, verification_key(key.public_key()))
    assert jwt.decode(ours.sign(CLAIMS), jwt.Key.load(key.public_key(), algorithm), algorithms=[algorithm]) == CLAIMS
    assert jwt.get_unverified_header(ours.sign(CLAIMS))["kid"] == ours.public.id
    theirs = jws.parse(jwt.encode(CLAIMS, jwt.Key.load(key, algorithm), algorithm=algorithm))
    jws.verify(theirs, [ours.public])
    assert theirs.claims == CLAIMS


@pytest.mark.parametrize("algorithm", KEYS)
def test_exported_jwk_verifies_tokens_in_pyjwt_and_after_reimport(algorithm):
    key = KEYS[algorithm]
    public = verification_key(key.public_key())
    token = SigningKey(key, public).sign(CLAIMS)
    assert jwt.decode(token, jwt.PyJWK(public.to_jwk()), algorithms=[algorithm]) == CLAIMS
    jws.verify(jws.parse(token), [jws.key_from_jwk(public.to_jwk())])


def test_tokens_of_another_implementation_verify_and_have_the_same_header():
    private = ec.derive_private_key(1234567, ec.SECP256R1())
    key = SigningKey(private, verification_key(private.public_key()))
    header = "eyJhbGciOiJFUzI1NiIsImtpZCI6Ijg5Z0lFel9HQVBob1VxdkswS0tJWl9kMWpFLUl2MmFLaXowNkJwTnpYcXMifQ"
    signature = "frhipmBxQadKphAZjsOvbjGQyuOj_mo4xCSYF0Ti3HWTwsOOwGi_qUpHEfe58waRboGWdEtJlGqtdSJrSMZxQQ"
    jws.verify(jws.parse(f"{header}.eyJzdWIiOiJ4In0.{signature}"), [key.public])
    assert key.sign({"sub": "x"}).startswith(f"{header}.eyJzdWIiOiJ4In0.")


@pytest.mark.parametrize("algorithm", ["RS384", "RS512", "PS256", "PS384", "PS512"])
def test_non_default_rsa_algorithms_verify_only_if_the_key_allows_them(algorithm):
    key = KEYS["RS256"]
    token = jws.parse(jwt.encode(CLAIMS, jwt.Key.load(key, algorithm), algorithm=algorithm))
    jws.verify(token, [verification_key(key.public_key(), algorithms=[algorithm])])
    with pytest.raises(BadToken):
        jws.verify(token, [verification_key(key.public_key())])


def test_verification_key_drops_algorithms_that_do_not_fit_its_key_type():
    key = verification_key(KEYS["RS256"].public_key(), algorithms=["HS256", "none", "ES256", "RS256"])
    assert key.algorithms == ("RS256",)


def test_keys_are_read_from_pkcs8_openssl_and_public_key_pem_files(tmp_path):
    private, public = tmp_path / "key", tmp_path / "public"
    for form in (FORMS.PKCS8, FORMS.TraditionalOpenSSL):
        for key in KEYS.values():
            private.write_bytes(key.private_bytes(PEM, form, PLAIN))
            public.write_bytes(key.public_key().public_bytes(PEM, serialization.PublicFormat.SubjectPublicKeyInfo))
            ids = {jws.read_signing_key(private).public.id, jws.read_verification_keys(private)[0].id}
            assert ids == {jws.read_verification_keys(public)[0].id}
    private.write_bytes(jws.generate_private_key())
    assert jws.read_signing_key(private).public.algorithms == ("ES256",)


def test_all_verification_keys_of_a_pem_file_are_read(tmp_path):
    file = tmp_path / "keys"
    parameters = b"-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n"
    blocks = [key.private_bytes(PEM, FORMS.TraditionalOpenSSL, PLAIN) for key in KEYS.values()]
    file.write_bytes(b"old and new\n" + parameters + b"".join(blocks))
    assert [key.id for key in jws.read_verification_keys(file)] == [
        verification_key(key.public_key()).id for key in KEYS.values()
    ]


UNUSABLE = {
    "empty": b"",
    "garbage": b"garbage",
    "damaged": b"-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n",
    "another kind": ed25519.Ed25519PrivateKey.generate().private_bytes(PEM, FORMS.PKCS8, PLAIN),
    "too short": rsa.generate_private_key(65537, 1024).private_bytes(PEM, FORMS.PKCS8, PLAIN),
}


@pytest.mark.parametrize("data", UNUSABLE.values(), ids=UNUSABLE.keys())
def test_unusable_keys_are_reported(tmp_path, data):
    file = tmp_path / "key"
    file.write_bytes(data)
    for read in (jws.read_signing_key, jws.read_verification_keys):
        with pytest.raises(BadKey):
            read(file)


@pytest.mark.parametrize(
    "jwk",
    [
        {},
        {"kty": "oct", "k": "AAAA"},
        {"kty": "RSA", "n": "AA", "e": "AQAB"},
        {"kty": "RSA", "n": 5, "e": []},
        {"kty": "EC", "crv": "P-256", "x": "AA", "y": "AA"},
        {"kty": "EC", "crv": "P-192", "x": "AA", "y": "AA"},
        {"kty": "RSA", "n": "!", "e": "AQAB"},
        verification_key(KEYS["ES256"].public_key()).to_jwk() | {"use": "enc"},
    ],
)
def test_malformed_or_non_signing_jwk_is_rejected(jwk):
    with pytest.raises(BadKey):
        jws.key_from_jwk(jwk)


GOOD = SigningKey(KEYS["ES256"], verification_key(KEYS["ES256"].public_key()))


def part(value):
    return base64.urlsafe_b64encode(json.dumps(value).encode()).decode().rstrip("=")


@pytest.mark.parametrize(
    ("token", "message"),
    [
        ("e30.e30", "it is not a signed token"),
        ("e30=.e30.", "base64url of tokens has no padding"),
        ("e30.e30.!!!!", "a part of it is not base64url"),
        ("a.e30.", "a part of it is not base64url"),
        ("eA.e30.", "a part of it is not JSON"),
        ("e30.eA.", "a part of it is not JSON"),
        ("W10.e30.", "a part of it is not an object"),
        ("e30.W10.", "a part of it is not an object"),
        (f"{part({'crit': ['exp']})}.e30.", "it requires extensions that are not supported"),
        (f"{part({'crit': ['b64'], 'b64': True})}.e30.", "it requires extensions that are not supported"),
        (f"{part({'b64': False})}.e30.", "it requires extensions that are not supported"),
    ],
)
def test_a_malformed_token_is_refused_with_its_reason(token, message):
    with pytest.raises(BadToken, match=f"^{message}$"):
        jws.parse(token)


SCALARS = st.none() | st.booleans() | st.integers() | st.floats() | st.text()
JSON = st.recursive(SCALARS, lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner), max_leaves=10)
CLAIM_NAMES = st.sampled_from(["alg", "kid", "exp", "nbf", "aud", "iss", "crit", "b64"])
PARTS = st.text() | JSON.map(part) | st.dictionaries(CLAIM_NAMES, JSON).map(part)


@pytest.mark.long
@settings(max_examples=150, deadline=None)
@given(st.text() | st.lists(PARTS, min_size=3, max_size=3).map(".".join))
def test_arbitrary_text_never_verifies_as_a_token(text):
    try:
        token = jws.parse(text)
        jws.string_list_claim(token.claims, "aud")
        jws.check_token_validity_period(token.claims, 0.0, 0.0)
    except BadToken:
        return
    with pytest.raises(BadToken):
        jws.verify(token, [GOOD.public])


@settings(max_examples=100, deadline=None)
@given(st.integers(0, 400), st.characters(codec="ascii"))
def test_a_token_with_one_letter_changed_does_not_verify(place, letter):
    good = GOOD.sign(CLAIMS)
    place %= good.rindex(".")  # Of a signature the last letter has bits that say nothing.
    changed = good[:place] + letter + good[place + 1 :]
    if changed == good:
        return
    with pytest.raises(BadToken):
        jws.verify(jws.parse(changed), [GOOD.public])
