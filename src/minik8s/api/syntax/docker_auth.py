"""The field `auth` of Docker's configuration files and of image pull Secrets: a user name and a password. Pure."""

import base64


def decode_auth_field(auth: str) -> tuple[str, str]:
    """Returns the user name and the password in `auth`.

    The base64 padding is optional, as in kubelets. Raises ValueError.
    """
    text = "".join(auth.split()).rstrip("=")  # The program base64 wraps long lines.
    try:
        pair = base64.b64decode(text + "=" * (-len(text) % 4), validate=True).decode()
    except ValueError as error:
        raise ValueError("not base64") from error
    username, colon, password = pair.partition(":")
    if not colon:
        raise ValueError("not NAME:PASSWORD")
    return username, password.strip("\0")
