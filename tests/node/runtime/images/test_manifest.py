import contextlib
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minik8s.node.runtime.errors import CriCallError
from minik8s.node.runtime.images.manifest import (
    Index,
    chain_ids,
    digest_of,
    read_config,
    read_manifest,
    select_for_platform,
)

A, B, C = (digest_of(letter) for letter in (b"a", b"b", b"c"))


def index(*platforms: str) -> Index:
    """Entries with the digests of a, b, c …; platforms as `os/architecture/variant`, "" for none."""
    manifests = []
    for digest, platform in zip((A, B, C), platforms, strict=False):
        system, architecture, variant = [*platform.split("/"), "", ""][:3]
        named = {"os": system, "architecture": architecture, "variant": variant} if platform else None
        manifests.append({"digest": digest, "size": 1, "platform": named})
    found = read_manifest(json.dumps({"manifests": manifests}).encode())
    assert isinstance(found, Index)
    return found


@pytest.mark.parametrize(
    ("platforms", "machine", "chosen"),
    [
        (("linux/arm64/v8", "linux/amd64"), "x86_64", B),
        (("linux/arm64/v8", "linux/amd64"), "aarch64", A),
        (("linux/arm/v5", "linux/arm/v7", "linux/arm/v6"), "armv7l", B),
        (("linux/arm/v5", "linux/arm/v7", "linux/arm/v6"), "armv6l", C),
        (("windows/amd64", "linux/amd64", "linux/amd64"), "x86_64", B),
        (("unknown/unknown", "linux/s390x"), "s390x", B),
        (("",), "x86_64", A),
        (("", "linux/amd64"), "x86_64", B),
        (("linux/arm64", ""), "x86_64", B),
        (("linux/amd64/v3", "linux/amd64/v1"), "x86_64", B),
        (("linux/386", "linux/arm64"), "x86_64", A),
        (("linux/arm/v6", "linux/arm/7"), "aarch64", B),
        (("linux/arm", "linux/armel"), "armv6l", B),
        (("/x86_64", "linux/arm64/v9"), "x86_64", A),
    ],
)
def test_best_matching_platform_is_chosen_from_an_image_index(platforms, machine, chosen):
    assert select_for_platform(index(*platforms), machine).digest == chosen


def test_image_index_without_a_matching_platform_gives_not_found():
    with pytest.raises(CriCallError, match="no match for platform in manifest: linux/amd64") as caught:
        select_for_platform(index("linux/arm64", "windows/amd64"), "x86_64")
    assert caught.value.code == "NOT_FOUND"


@pytest.mark.parametrize(
    ("document", "reason"),
    [
        (b"", "manifest is not valid"),
        (b"[" * 100_000, "manifest is not valid"),
        (b'{"schemaVersion": 1, "fsLayers": []}', "schema 1"),
        (b'{"config": {"digest": "md5:1", "size": 1}, "layers": []}', "unsupported digest"),
        (b'{"config": {"digest": "%s", "size": -1}, "layers": []}' % A.encode(), "a negative size"),
        (b'{"config": {"digest": "%s", "size": 99999999}, "layers": []}' % A.encode(), "larger than 4194304 bytes"),
        (b'{"manifests": [{"digest": "sha256:../../x", "size": 1}]}', "unsupported digest"),
    ],
)
def test_a_bad_manifest_is_refused_with_a_reason(document, reason):
    with pytest.raises(CriCallError, match=reason):
        read_manifest(document)


def test_image_config_requires_only_rootfs_diff_ids():
    config, diff_ids = read_config(
        json.dumps(
            {"config": {"Env": None, "Cmd": ["sh"], "Volumes": {"/data": {}}}, "rootfs": {"diff_ids": [A]}}
        ).encode()
    )
    assert (config.env, config.cmd, config.volumes, diff_ids) == ((), ("sh",), ("/data",), [A])


@pytest.mark.parametrize(
    ("document", "reason"),
    [
        ({"rootfs": {"diff_ids": ["sha256:/"]}}, "must be sha256 digests"),
        ({"rootfs": {"diff_ids": [A] * 128}}, "more than 127 layers"),
        ({"config": {}}, "configuration is not valid"),
    ],
)
def test_a_bad_configuration_is_refused_with_a_reason(document, reason):
    with pytest.raises(CriCallError, match=reason):
        read_config(json.dumps(document).encode())


@pytest.mark.parametrize("platform", [{"architecture": "arm64"}, {"os": "linux"}])
def test_image_config_for_another_platform_is_rejected(platform):
    with pytest.raises(CriCallError, match="no match for platform in manifest: linux/amd64"):
        read_config(json.dumps(platform | {"rootfs": {"diff_ids": []}}).encode(), "x86_64")


_json = st.recursive(
    st.none() | st.integers() | st.text(max_size=5) | st.just(A),
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(
            st.sampled_from(["config", "layers", "manifests", "digest", "size", "rootfs"]), inner, max_size=4
        )
    ),
    max_leaves=10,
)


@given(st.binary(max_size=50) | _json.map(lambda document: json.dumps(document).encode()))
def test_arbitrary_manifest_or_config_is_parsed_or_rejected_without_a_crash(data):
    for read in (read_manifest, lambda document: read_config(document, "x86_64")):
        with contextlib.suppress(CriCallError):
            read(data)


def test_chain_id_covers_a_layer_and_all_below_it():
    assert chain_ids([A, B]) == [A, digest_of(f"{A} {B}".encode())]
    assert chain_ids([B, A])[1] != chain_ids([A, B])[1]


def test_null_and_names_in_another_case_are_read_as_go_reads_them():
    platform = {"os": "linux", "architecture": "amd64", "variant": None}
    entries = [{"digest": A, "size": 1, "mediaType": None, "platform": platform, "annotations": {"a": None}}]
    found = read_manifest(json.dumps({"manifests": entries}).encode())
    assert isinstance(found, Index)
    assert select_for_platform(found, "x86_64").digest == A
    run = {"Labels": {"a": None, "B": "c"}, "cmd": ["sh"], "Volumes": {"/v": None}}
    config, layers = read_config(json.dumps({"variant": None, "config": run, "rootfs": {"diff_ids": None}}).encode())
    assert (config.labels, config.cmd, config.volumes, layers) == ({"a": "", "B": "c"}, ("sh",), ("/v",), [])
