"""An OpenID issuer that can be told to misbehave."""

import asyncio
import time
from dataclasses import dataclass, field

from aiohttp import web

from minik8s.control.apiserver.authn import jwt_config
from minik8s.control.apiserver.authn.oidc import JwtTokenAuthenticator
from minik8s.kit.crypto.jws import SigningKey
from tests.helpers.clocks import HandClock


@dataclass
class LittleIssuer:
    """Answers discovery and keys; `break_with` says what instead of them."""

    keys: list[SigningKey]
    ca_pem: str
    url: str = ""
    requests: int = 0
    break_with: str = ""
    clock: HandClock = field(default_factory=lambda: HandClock(time.time()))

    async def answer(self, request):
        self.requests += 1
        match self.break_with:
            case "status":
                return web.Response(status=500)
            case "redirect":
                raise web.HTTPFound("/elsewhere")
            case "size":
                return web.Response(body=b" " * 2_000_000)
            case "garbage":
                return web.Response(body=b"[" * 100_000)
            case "hang":
                await asyncio.sleep(60)
        if request.path.endswith("openid-configuration"):
            url = "https://elsewhere" if self.break_with == "issuer" else self.url
            scheme = "http" if self.break_with == "plain" else "https"
            return web.json_response({"issuer": url, "jwks_uri": self.url.replace("https", scheme) + "/keys"})
        keys = [] if self.break_with == "keys" else [key.public.to_jwk() for key in self.keys]
        return web.json_response({"keys": [{"kty": "oct", "k": "AAAA"}, *keys]})

    def token(self, key=None, **changes):
        now = int(self.clock.now_s())
        claims = {"iss": self.url, "aud": "us", "sub": "ann", "exp": now + 600, "iat": now, "jti": "j1"} | changes
        return (key or self.keys[0]).sign({name: value for name, value in claims.items() if value is not None})

    def config(self, **flags):
        given = {
            "issuer_url": self.url,
            "client_id": "us",
            "username_claim": "sub",
            "username_prefix": "",
            "groups_claim": "groups",
            "groups_prefix": "oidc:",
            "required_claims": [],
            "signing_algorithms": ("ES256", "RS256"),
            "ca_pem": self.ca_pem,
        }
        return jwt_config.issuer_from_flags(**(given | flags))

    def reader(self, config=None):
        return JwtTokenAuthenticator(config or self.config(), clock=self.clock)

    async def user(self, token, reader=None):
        return (await (reader or self.reader()).authenticate(token, ["api"])).user
