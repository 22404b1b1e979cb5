"""gRPC's own client: grpcio talks to the server, plain and over TLS. Go's does in tests/conformance/etcd."""

import asyncio
import threading

import grpc
import pytest
from cryptography import x509

from minik8s.kit.crypto import tls
from minik8s.kit.process.errors import StartError
from tests.kit.rpc.peer import serving


def run(scenario, **options):
    """Run `scenario(channel)` of grpcio's synchronous client beside the server's loop."""

    async def main() -> None:
        async with serving(**options) as (_, _, port):
            with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
                await asyncio.to_thread(scenario, channel)

    asyncio.run(main())


@pytest.mark.parametrize("size", [0, 1, 65_535, 1_000_000, 3_000_000])
def test_grpcio_client_gets_messages_from_empty_to_three_megabytes_echoed(size):
    def scenario(channel):
        message = bytes(index % 251 for index in range(1000)) * (size // 1000) + b"z" * (size % 1000)
        assert channel.unary_unary("/test.Service/Echo")(message, timeout=120) == message

    run(scenario)


@pytest.mark.long
def test_a_hundred_threads_share_a_connection():
    def scenario(channel):
        echo, failures = channel.unary_unary("/test.Service/Echo"), []

        def work(number: int) -> None:
            for round_ in range(20):
                message = f"{number}/{round_}".encode() * 500
                if echo(message, timeout=100, metadata=[("x-number", str(number))]) != message:
                    failures.append(number)

        threads = [threading.Thread(target=work, args=(number,)) for number in range(100)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert failures == []

    run(scenario)


def test_bidirectional_stream_echoes_all_messages_of_a_grpcio_client():
    def scenario(channel):
        sent = [b"%d" % number * 1000 for number in range(500)]
        assert list(channel.stream_stream("/test.Service/Stream")(iter(sent), timeout=120)) == sent

    run(scenario)


def test_grpcio_client_receives_all_messages_of_a_large_server_stream():
    def scenario(channel):
        answers = channel.stream_stream("/test.Service/Flood")(iter([b"200 100000"]), timeout=120)
        assert sum(len(answer) for answer in answers) == 200 * 100_000

    run(scenario)


def test_status_codes_reach_the_client():
    def scenario(channel):
        with pytest.raises(grpc.RpcError) as caught:
            channel.unary_unary("/test.Service/Fail")("50 % größer".encode(), timeout=60)
        assert (caught.value.code(), caught.value.details()) == (grpc.StatusCode.OUT_OF_RANGE, "50 % größer")
        with pytest.raises(grpc.RpcError) as caught:
            channel.unary_unary("/test.Service/Wait")(b"", timeout=0.05)
        assert caught.value.code() == grpc.StatusCode.DEADLINE_EXCEEDED

    run(scenario)


def test_a_request_with_gzip_is_served_and_one_with_another_compression_is_refused():
    def scenario(channel):
        echo = channel.unary_unary("/test.Service/Echo")
        assert echo(b"a" * 1000, compression=grpc.Compression.Gzip, timeout=60) == b"a" * 1000
        with pytest.raises(grpc.RpcError) as caught:
            echo(b"a" * 1000, compression=grpc.Compression.Deflate, timeout=60)
        assert caught.value.code() == grpc.StatusCode.UNIMPLEMENTED

    run(scenario)


def test_handler_sees_the_client_certificate_and_an_untrusted_client_is_rejected(tmp_path):
    authority, stranger = tls.CertificateAuthority(tmp_path / "a"), tls.CertificateAuthority(tmp_path / "b")
    server = authority.issue("server", user="server", hosts=["127.0.0.1"])
    alice = authority.issue("alice", user="alice", groups=["people"])
    mallory = stranger.issue("mallory", user="alice")

    def say(identity: tls.Identity, port: int) -> bytes:
        certificate, key, _ = identity.read()
        credentials = grpc.ssl_channel_credentials(server.ca_file.read_bytes(), key, certificate)
        with grpc.secure_channel(f"127.0.0.1:{port}", credentials) as channel:
            return channel.unary_unary("/test.Service/Echo")(b"hello", timeout=60)

    async def main() -> None:
        async with serving(context=tls.server_context(server, require_client=True)) as (methods, _, port):
            assert await asyncio.to_thread(say, alice, port) == b"hello"
            shown = x509.load_der_x509_certificate(methods.certificates[0])
            assert shown.subject.rfc4514_string() == "O=people,CN=alice"
            with pytest.raises(grpc.RpcError):
                await asyncio.to_thread(say, mallory, port)
            assert len(methods.certificates) == 1

    asyncio.run(main())


def test_port_in_use_is_reported():
    async def main() -> None:
        async with serving() as (_, server, port):
            with pytest.raises(StartError, match=f"cannot listen on 127.0.0.1:{port}: Address already in use"):
                await server.listen("127.0.0.1", port)

    asyncio.run(main())
