"""Which of a kubeconfig's users a webhook gets to see."""

import pytest

from minik8s.control.apiserver.webhooks.webhook_credentials import NOBODY, Credential, credential_for


def test_webhook_token_file_is_reread_and_falls_back_to_the_static_token(tmp_path):
    file = tmp_path / "token"
    file.write_text("new\n")
    credential = Credential("Bearer old", token_file=str(file))
    assert credential.authorization_header() == "Bearer new"
    file.write_text("")
    assert credential.authorization_header() == "Bearer old"
    file.unlink()
    assert credential.authorization_header() == "Bearer old"


@pytest.mark.parametrize(
    ("names", "port", "found"),
    [
        (["a.b.svc:443", "a.b.svc", "*"], 443, "a.b.svc:443"),
        (["*.b.svc:443", "a.b.svc"], 443, "*.b.svc:443"),
        (["a.b.svc", "*.b.svc"], 443, "a.b.svc"),
        (["*.svc", "*.b.svc"], 443, "*.b.svc"),
        (["a.b.svc", "*"], 8443, "*"),
        (["a.b.svc", "*.other"], 8443, None),
    ],
)
def test_most_specific_server_name_selects_the_credentials(names, port, found):
    credentials = {name: Credential(name) for name in names}
    assert credential_for(credentials, "a.b.svc", port) == credentials.get(found, NOBODY)
