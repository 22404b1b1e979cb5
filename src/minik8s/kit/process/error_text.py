"""Texts about errors that can be shown in a status or an event."""

CHARS_MAX = 1024


def describe_error(error: BaseException) -> str:
    """Returns the type and the message of an exception that nothing has expected; of a group, those of its first."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return encodable(f"{type(error).__name__}: {error}"[:CHARS_MAX])


def encodable(text: str) -> str:
    """Escapes what stands for bytes that are not UTF-8, as in file names. JSON and protobuf cannot carry it."""
    return text.encode(errors="backslashreplace").decode()
