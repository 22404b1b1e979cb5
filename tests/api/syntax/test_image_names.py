import pytest
from hypothesis import given
from hypothesis import strategies as st

from minik8s.api.syntax.image_names import parse

HEX = "a" * 64


@pytest.mark.parametrize(
    ("text", "full"),
    [
        ("busybox", "docker.io/library/busybox:latest"),
        ("busybox:1.36", "docker.io/library/busybox:1.36"),
        ("docker.io/busybox", "docker.io/library/busybox:latest"),
        ("index.docker.io/library/busybox", "docker.io/library/busybox:latest"),
        ("user/app", "docker.io/user/app:latest"),
        ("localhost/app", "localhost/app:latest"),
        ("localhost:5000/app:v1", "localhost:5000/app:v1"),
        ("[::1]:5000/app", "[::1]:5000/app:latest"),
        ("registry.k8s.io/pause:3.10", "registry.k8s.io/pause:3.10"),
        ("ghcr.io/a/b_c/d--e__f.g", "ghcr.io/a/b_c/d--e__f.g:latest"),
        ("Registry/app", "Registry/app:latest"),
        (f"busybox@sha256:{HEX}", f"docker.io/library/busybox@sha256:{HEX}"),
        (f"busybox:1@sha256:{HEX}", f"docker.io/library/busybox@sha256:{HEX}"),
    ],
)
def test_names_are_completed_as_docker_does(text, full):
    assert str(parse(text)) == full


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "invalid reference format"),
        ("Busybox", "repository name (library/Busybox) must be lowercase"),
        ("a//b", "invalid reference format"),
        ("a:", "invalid reference format"),
        ("a\n", "invalid reference format"),
        ("-a", "invalid reference format"),
        ("a/../b", "invalid reference format"),
        ("a@sha256:123", "invalid reference format"),
        (f"a:{'x' * 129}", "invalid reference format"),
        (HEX, "cannot specify 64-byte hexadecimal strings"),
        ("a/" * 130 + "b", "must not be more than 255 characters"),
        ("a" * 5000, "longer than 4096 characters"),
    ],
)
def test_invalid_image_name_is_rejected_with_a_reason(text, reason):
    with pytest.raises(ValueError) as caught:
        parse(text)
    assert reason in str(caught.value)


@given(st.text(alphabet="aA0./:@-_[]", max_size=40) | st.text(max_size=40))
def test_random_image_name_is_rejected_or_survives_a_parse_round_trip(text):
    try:
        reference = parse(text)
    except ValueError:
        return
    assert parse(str(reference)) == reference
    assert ".." not in reference.path.split("/")
    assert bool(reference.tag) != bool(reference.digest)
