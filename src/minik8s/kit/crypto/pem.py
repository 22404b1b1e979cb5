"""Loads certificates and private keys from memory into TLS contexts, so that the keys are never written to disk."""

import os
import ssl

from minik8s.kit.linux import system_calls


def use_in_memory_certificate(context: ssl.SSLContext, pem: bytes) -> None:
    """Sets the certificate that connections present. `pem` contains the chain and the private key. Raises SSLError.

    Python's ssl module reads certificates from files only, so this uses an anonymous memory file.
    """
    fd = system_calls.memfd_create("certificate")
    with os.fdopen(fd, "wb") as file:
        file.write(pem)
        file.flush()
        # With an encrypted key and no password, OpenSSL would prompt on the terminal. An empty password makes it fail
        # instead.
        context.load_cert_chain(f"/proc/self/fd/{fd}", password="")
