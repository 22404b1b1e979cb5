"""Static tokens from a file."""

import pytest

from minik8s.control.apiserver.authn import token_file
from minik8s.control.apiserver.request.users import User
from minik8s.kit.process.errors import StartError
from tests.control.apiserver.harness import scenario


@scenario
async def test_static_token_file_maps_tokens_to_users(tmp_path):
    file = tmp_path / "tokens.csv"
    file.write_text('secret1,bob,u1,"devs,ops"\nsecret2,eve,u2\n\nsecret1,mallory,u3\n,nobody,u4\n')
    known = token_file.load(file)
    assert (await known.authenticate("secret2", ["a"])).user == User("eve", (), "u2")
    assert (await known.authenticate("secret1", ["a"])).user == User(
        "mallory", (), "u3"
    )  # As upstream: the last one counts.
    assert await known.authenticate("", ["a"]) is None
    assert await known.authenticate("secret", ["a"]) is None
    assert await known.authenticate("\udcff", ["a"]) is None


@pytest.mark.parametrize("text", ["secret,bob\n", b"\xff\xfe,a,b"])
def test_unreadable_token_file_is_reported(tmp_path, text):
    file = tmp_path / "tokens.csv"
    file.write_bytes(text if isinstance(text, bytes) else text.encode())
    with pytest.raises(StartError):
        token_file.load(file)


def test_spaces_beside_commas_are_ignored_with_a_warning(tmp_path, caplog):
    file = tmp_path / "tokens.csv"
    file.write_text("secret, reader, 1, dev\n")
    assert token_file.load(file).users == ((b"secret", User("reader", ("dev",), "1")),)
    assert "kube-apiserver takes them as part of a name" in caplog.text
