"""Registries in all their ways to answer, and what a pull says of those that do not."""

import asyncio
import gzip
import json
from pathlib import Path

import pytest
from aiohttp import web

from minik8s.kit.crypto.tls import CertificateAuthority, server_context
from minik8s.node.runtime.errors import CriCallError
from minik8s.node.runtime.images import repository
from minik8s.node.runtime.images.image import Image
from minik8s.node.runtime.images.limits import ImageLimits
from minik8s.node.runtime.images.logins import RegistryCredentials
from minik8s.node.runtime.images.registry_hosts import RegistriesConfig
from minik8s.node.runtime.images.store import ImageStore
from tests.node.runtime.images.serving import FakeRegistry, fake_registry, send_half
from tests.node.runtime.images.tars import digest, entry, image, tar

LAYER = tar(entry("a", b"base" * 50_000))


def run(scenario) -> None:
    async def main() -> None:
        async with asyncio.timeout(120):
            await scenario()

    asyncio.run(main())


def store_in(home: Path, name: str, settings: str, **mirrors: list[str]) -> ImageStore:
    """One whose settings of the registry `name` are these, of hosts.toml."""
    (home / "certs.d" / name).mkdir(parents=True)
    (home / "certs.d" / name / "hosts.toml").write_text(settings)
    return ImageStore(home / "store", RegistriesConfig(mirrors, directories=(home / "certs.d",)))


@pytest.mark.parametrize("reported", ["", "../../outside", f"sha512:{'a' * 128}"])
def test_manifest_is_fetched_if_the_registry_sends_no_usable_digest(tmp_path, reported):
    async def scenario() -> None:
        async with fake_registry() as registry:
            manifest, blobs = image([LAYER])
            registry.put("1", manifest, blobs)
            registry.sent_digest = reported
            pulled = await ImageStore(tmp_path).pull(f"{registry.host}/a:1")
            assert pulled.repo_digests == (f"{registry.host}/a@{digest(manifest)}",)
            assert (registry.requests["1"], registry.requests[digest(manifest)]) == (1, 0)
            assert not (tmp_path.parent / "outside").exists()

    run(scenario)


def test_tls_verification_is_skipped_for_a_loopback_registry(tmp_path):
    async def scenario() -> None:
        tls = server_context(CertificateAuthority(tmp_path).issue("server", user="server", hosts=["elsewhere.example"]))
        async with fake_registry(tls) as registry:
            registry.put("1", *image([LAYER]))
            assert await ImageStore(tmp_path / "store").pull(f"{registry.host}/a:1")
            with pytest.raises(CriCallError, match=f"{registry.host}/a:2: not found"):
                await ImageStore(tmp_path / "store").pull(f"{registry.host}/a:2")

    run(scenario)


def test_registry_with_a_private_ca_is_trusted_when_configured(tmp_path):
    async def scenario() -> None:
        authority, other = CertificateAuthority(tmp_path / "ca"), CertificateAuthority(tmp_path / "other")
        client = authority.issue("client", user="me")
        tls = server_context(authority.issue("server", user="server", hosts=["127.0.0.1"]), require_client=True)
        async with fake_registry(tls) as registry:
            registry.put("1", *image([LAYER]))
            ours = f'ca = "{authority.cert_file}"\nclient = [["{client.cert_file}", "{client.key_file}"]]'
            assert await store_in(tmp_path / "1", registry.host, ours).pull(f"{registry.host}/a:1")
            with pytest.raises(CriCallError, match="x509: certificate signed by unknown authority"):
                theirs = f'ca = "{other.cert_file}"'
                await store_in(tmp_path / "2", registry.host, theirs).pull(f"{registry.host}/a:1")

    run(scenario)


def test_non_root_certificate_can_be_configured_as_the_registry_ca(tmp_path):
    async def scenario() -> None:
        identity = CertificateAuthority(tmp_path).issue("server", user="server", hosts=["127.0.0.1"])
        async with fake_registry(server_context(identity)) as registry:
            registry.put("1", *image([LAYER]))
            settings = f'server = "https://{registry.host}"\nca = "{identity.cert_file}"'
            assert await store_in(tmp_path / "1", registry.host, settings).pull(f"{registry.host}/a:1")

    run(scenario)


def test_plain_http_registry_gives_a_clear_error(tmp_path):
    async def scenario() -> None:
        async with fake_registry() as registry:
            store = store_in(tmp_path, registry.host, f'server = "https://{registry.host}"')
            with pytest.raises(CriCallError, match="http: server gave HTTP response to HTTPS client"):
                await store.pull(f"{registry.host}/a:1")

    run(scenario)


def test_layers_missing_or_interrupted_on_a_mirror_are_fetched_from_the_registry(tmp_path):
    """Also of one image: some of its layers here, some there, and half of one."""
    other = tar(entry("b", b"other"))

    async def scenario() -> None:
        async with fake_registry() as registry, fake_registry() as mirror:
            manifest, blobs = image([LAYER, other])
            registry.put("1", manifest, blobs)
            mirror.put("1", manifest, {key: blob for key, blob in blobs.items() if blob != other})

            async def break_off(request: web.Request, data: bytes) -> web.StreamResponse | None:
                return await send_half(request, data) if data == LAYER else None

            ranges = []

            async def note(request: web.Request, data: bytes) -> web.StreamResponse | None:
                ranges.append(request.headers.get("Range", ""))
                return None

            mirror.misbehave, registry.misbehave = break_off, note
            store = ImageStore(tmp_path, RegistriesConfig({registry.host: [f"http://{mirror.host}"]}))
            pulled = await store.pull(f"{registry.host}/a:1")
            assert [next(layer.iterdir()).name for layer in pulled.layers] == ["a", "b"]
            assert sorted(ranges) == ["", f"bytes={(len(LAYER) + 1) // 2}-"]

    run(scenario)


def test_mirror_without_the_resolve_capability_is_queried_only_by_digest(tmp_path):
    async def scenario() -> None:
        async with fake_registry() as registry, fake_registry() as mirror:
            manifest, blobs = image([LAYER])
            registry.put("1", manifest, {})
            mirror.put("1", image([tar(entry("old"))])[0], {})  # as it was
            mirror.put("2", manifest, blobs)
            settings = f'[host."http://{mirror.host}"]\ncapabilities = ["pull"]'
            pulled = await store_in(tmp_path, registry.host, settings).pull(f"{registry.host}/a:1")
            assert pulled.repo_digests == (f"{registry.host}/a@{digest(manifest)}",)
            assert mirror.requests["HEAD"] == 0

    run(scenario)


def test_password_is_not_sent_on_a_redirect_to_another_server(tmp_path):
    async def scenario() -> None:
        async with fake_registry() as registry, fake_registry() as blobs:
            reported = []

            async def redirect(request: web.Request, data: bytes) -> web.StreamResponse:
                return web.Response(status=307, headers={"Location": f"http://{blobs.host}{request.path}?signed=1"})

            async def note(request: web.Request, data: bytes) -> None:
                reported.append(request.headers.get("Authorization"))

            registry.token = "secret"
            registry.misbehave, blobs.misbehave = redirect, note
            manifest, found = image([LAYER])
            registry.put("1", manifest, found)
            blobs.put("1", manifest, found)
            await ImageStore(tmp_path).pull(f"{registry.host}/a:1", RegistryCredentials("name", "password"))
            assert reported == [None, None]

    run(scenario)


@pytest.mark.parametrize(
    "credentials", [RegistryCredentials("name", "password"), RegistryCredentials(identity_token="identity")]
)
@pytest.mark.parametrize("challenge", ['Bearer realm="{}",service="here"', "Basic"])
def test_target_of_a_redirect_that_asks_for_a_login_gets_none(tmp_path, credentials, challenge):
    async def scenario() -> None:
        async with fake_registry() as registry, fake_registry() as other:

            async def redirect(request: web.Request, data: bytes) -> web.StreamResponse:
                return web.Response(status=307, headers={"Location": f"http://{other.host}{request.path}"})

            registry.misbehave, registry.token = redirect, "secret"
            other.token, other.challenge = "other", challenge
            registry.put("1", *image([LAYER]))
            with pytest.raises(CriCallError, match=r"failed to fetch anonymous token|no basic auth credentials"):
                await ImageStore(tmp_path).pull(f"{registry.host}/a:1", credentials)

    run(scenario)


def test_target_of_a_redirect_gets_its_own_anonymous_token(tmp_path):
    async def scenario() -> None:
        async with fake_registry() as registry, fake_registry() as other:

            async def redirect(request: web.Request, data: bytes) -> web.StreamResponse:
                return web.Response(status=307, headers={"Location": f"http://{other.host}{request.path}"})

            registry.misbehave, registry.token = redirect, "secret"
            other.token, other.token_answer = "other", {"token": "other"}
            for server in (registry, other):
                server.put("1", *image([LAYER]))
            assert await ImageStore(tmp_path).pull(f"{registry.host}/a:1", RegistryCredentials("name", "password"))

    run(scenario)


@pytest.mark.parametrize(
    "answer", [{"token": "t", "access_token": None}, {"Token": "t"}, {"token": None, "access_token": "t"}]
)
def test_token_is_read_as_go_reads_it(tmp_path, answer):
    async def scenario() -> None:
        async with fake_registry() as registry:
            registry.token, registry.token_answer = "t", answer
            assert await pull(tmp_path, registry)

    run(scenario)


@pytest.mark.parametrize("how", ["by a proxy", "by a proxy, and cut", "as it is stored"])
def test_blob_with_content_encoding_gzip_is_accepted(tmp_path, how):
    packed = gzip.compress(LAYER) if how == "as it is stored" else LAYER
    manifest, blobs = image([LAYER], packed=[packed])

    async def scenario() -> None:
        async with fake_registry() as registry:

            async def encode(request: web.Request, data: bytes) -> web.StreamResponse | None:
                if how == "as it is stored" and data != packed:
                    return None
                body = data if how == "as it is stored" else gzip.compress(data)
                is_cut = "cut" in how and registry.requests[digest(data)] == 1
                assert "Range" not in request.headers
                return web.Response(
                    body=body[: len(body) // 2] if is_cut else body, headers={"Content-Encoding": "gzip"}
                )

            registry.misbehave = encode
            registry.put("1", manifest, blobs)
            pulled = await ImageStore(tmp_path).pull(f"{registry.host}/a:1")
            assert (pulled.layers[0] / "a").read_bytes() == b"base" * 50_000

    run(scenario)


@pytest.mark.parametrize("is_advancing", [True, False])
def test_download_that_is_cut_again_and_again_continues_while_it_advances(tmp_path, monkeypatch, is_advancing):
    monkeypatch.setattr(repository, "WAITS_S", (0, 0, 0, 0))

    async def send_a_part(request: web.Request, data: bytes) -> web.StreamResponse:
        start = (request.http_range.start or 0) if is_advancing else 0
        return web.Response(status=206 if start else 200, body=data[start : start + 20_000])

    async def scenario() -> None:
        async with fake_registry() as registry:
            registry.misbehave = send_a_part
            if is_advancing:
                assert await pull(tmp_path, registry)
            else:
                with pytest.raises(CriCallError, match="unexpected EOF after 20000"):
                    await pull(tmp_path, registry)
            assert registry.requests[digest(LAYER)] == (11 if is_advancing else 5)

    run(scenario)


def test_identity_token_is_not_sent_on_a_redirect_to_another_server(tmp_path):
    async def scenario() -> None:
        async with fake_registry() as registry, fake_registry() as other:
            registry.token = other.token = "secret"
            registry.tokens_at = f"http://{other.host}/token"
            registry.put("1", *image([LAYER]))
            with pytest.raises(CriCallError, match=r"failed to fetch oauth token: .* 307"):
                await ImageStore(tmp_path).pull(f"{registry.host}/a:1", RegistryCredentials(identity_token="identity"))
            assert not other.requests

    run(scenario)


def test_layer_download_succeeds_if_the_connection_drops_after_the_last_byte(tmp_path):
    async def scenario() -> None:
        async def break_off(request: web.Request, data: bytes) -> web.StreamResponse | None:
            if data != LAYER:
                return None
            if "Range" in request.headers:
                return web.Response(status=416)
            response = web.StreamResponse()
            response.enable_chunked_encoding()
            await response.prepare(request)
            await response.write(data)
            assert request.transport
            request.transport.close()  # without the end mark
            return response

        async with fake_registry() as registry:
            registry.misbehave = break_off
            assert await pull(tmp_path, registry)

    run(scenario)


def scripted(*answers: web.Response):
    """A registry's answers for the layer, one after the other; then the right one."""
    left = list(answers)

    async def answer(request: web.Request, data: bytes) -> web.StreamResponse | None:
        return left.pop(0) if data == LAYER and left else None

    return answer


async def pull(home: Path, registry: FakeRegistry) -> Image:
    registry.put("1", *image([LAYER]))
    return await ImageStore(home).pull(f"{registry.host}/a:1")


def test_pull_is_retried_after_503_and_429(tmp_path):
    async def scenario() -> None:
        async with fake_registry() as registry:
            soon = web.Response(status=429, headers={"Retry-After": "1"})
            registry.misbehave = scripted(web.Response(status=503), soon)
            assert await pull(tmp_path, registry)
            assert registry.requests[digest(LAYER)] == 3

    run(scenario)


HOURS_LATER = {"Date": "Wed, 21 Oct 2026 07:28:00 GMT", "Retry-After": "Wed, 21 Oct 2026 13:28:00 GMT"}


def test_pull_fails_without_retry_on_429_with_a_distant_retry_after_date(tmp_path):
    async def scenario() -> None:
        async with fake_registry() as registry:
            registry.first = [web.Response(status=429, headers=HOURS_LATER)]  # to HEAD
            with pytest.raises(CriCallError, match=r"unexpected status from HEAD request to .*: 429 Too Many Requests"):
                await pull(tmp_path, registry)
            assert not registry.requests

    run(scenario)


@pytest.mark.parametrize(
    "challenge",
    [
        'Bearer realm="{}",service="here",scope="repository:a:pull"',
        'Negotiate, BEARER realm="{}", service=here',
        'Digest realm="a, b", nonce="c", bearer Service=here,realm="{}"',
    ],
)
def test_large_bearer_token_is_fetched_from_the_realm_of_the_challenge(tmp_path, challenge):
    async def scenario() -> None:
        async with fake_registry() as registry:
            registry.token, registry.challenge = "secret" * 800, challenge
            registry.put("1", *image([LAYER]))
            assert await ImageStore(tmp_path).pull(f"{registry.host}/a:1", RegistryCredentials("name", "password"))

    run(scenario)


TOO_MANY = {"errors": [{"code": "TOOMANYREQUESTS", "message": "You have reached your pull rate limit."}]}


def test_pull_fails_at_once_on_429_with_a_retry_after_of_hours(tmp_path):
    async def scenario() -> None:
        async with fake_registry() as registry:
            registry.misbehave = scripted(web.json_response(TOO_MANY, status=429, headers={"Retry-After": "21600"}))
            with pytest.raises(CriCallError) as caught:
                await pull(tmp_path, registry)
            assert caught.value.message == (
                f'failed to pull and unpack image "{registry.host}/a:1": unexpected status from GET request to '
                f"http://{registry.host}/v2/a/blobs/{digest(LAYER)}: 429 Too Many Requests: "
                "toomanyrequests: You have reached your pull rate limit."
            )

    run(scenario)


def test_layer_over_the_size_limit_is_rejected_before_download(tmp_path):
    async def scenario() -> None:
        async with fake_registry() as registry:
            registry.put("1", *image([LAYER]))
            with pytest.raises(CriCallError, match="a layer is larger than 100Ki"):
                await ImageStore(tmp_path, limits=ImageLimits(100 * 1024)).pull(f"{registry.host}/a:1")
            assert registry.requests[digest(LAYER)] == 0

    run(scenario)


def test_not_found_from_the_registry_is_reported_rather_than_a_mirror_error(tmp_path):
    async def scenario() -> None:
        async with fake_registry() as registry:
            mirrors = {registry.host: ["http://127.0.0.1:1"]}
            with pytest.raises(CriCallError, match=f"resolve reference .*: {registry.host}/a:1: not found") as caught:
                await ImageStore(tmp_path, RegistriesConfig(mirrors)).pull(f"{registry.host}/a:1")
            assert caught.value.code == "NOT_FOUND"

    run(scenario)


@pytest.mark.parametrize("is_public", [True, False])
def test_expired_login_of_the_machine_blocks_only_private_images_and_is_named(tmp_path, is_public):
    async def scenario() -> None:
        async with fake_registry() as registry:
            registry.put("1", *image([LAYER]))
            registry.token, registry.expired_login = "secret", "Basic YTpi"
            registry.token_answer = {"token": "secret"} if is_public else {}
            logins = tmp_path / "config.json"
            logins.write_text(json.dumps({"auths": {registry.host: {"auth": "YTpi"}}}))
            store = ImageStore(tmp_path / "store", RegistriesConfig(logins=(logins,)))
            name = f"{registry.host}/a:1"
            with pytest.raises(CriCallError, match=r"403 Forbidden$"):  # As upstream, a Secret has no second chance.
                await store.pull(name, RegistryCredentials("a", "b"))
            if is_public:
                assert await store.pull(name)
                return
            with pytest.raises(CriCallError, match=f"403 Forbidden .with the login in {logins}"):
                await store.pull(name)

    run(scenario)
