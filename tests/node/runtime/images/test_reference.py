import pytest

from minik8s.node.runtime.errors import CriCallError
from minik8s.node.runtime.images.reference import parse_id, parse_id_prefix, parse_reference

HEX = "a" * 64


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "image name is empty"),
        ("a//b", 'failed to parse image reference "a//b": invalid reference format'),
        (f"a@sha512:{HEX * 2}", f'failed to parse image reference "a@sha512:{HEX * 2}": unsupported digest algorithm'),
    ],
)
def test_invalid_name_is_rejected_as_by_containerd(text, message):
    with pytest.raises(CriCallError) as caught:
        parse_reference(text)
    assert (caught.value.code, caught.value.message) == ("INVALID_ARGUMENT", message)


def test_image_id_is_parsed_with_and_without_the_sha256_prefix():
    assert parse_id(HEX) == parse_id(f"sha256:{HEX}") == f"sha256:{HEX}"
    assert parse_id_prefix("sha256:ab1") == parse_id_prefix("ab1") == "sha256:ab1"
    assert parse_id("busybox") == parse_id_prefix("busybox") == ""
