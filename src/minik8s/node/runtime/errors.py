"""The errors that CRI calls return to clients: a gRPC status code and a message. server.py converts them."""


class CriCallError(Exception):
    """A CRI call was rejected or failed. `code` is the name of a gRPC status code."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message


def not_found(what: str, identifier: str) -> CriCallError:
    """The sandbox, container or image does not exist. Clients treat this as "already removed"."""
    return CriCallError("NOT_FOUND", f'an error occurred when try to find {what} "{identifier}": not found')


def invalid_argument(message: str) -> CriCallError:
    """The request is invalid, and cannot succeed later."""
    return CriCallError("INVALID_ARGUMENT", message)


def failed_precondition(message: str) -> CriCallError:
    """The request is not possible in the current state."""
    return CriCallError("FAILED_PRECONDITION", message)


def operation_failed(message: str) -> CriCallError:
    """The host or the program failed."""
    return CriCallError("UNKNOWN", message)


def unimplemented(message: str) -> CriCallError:
    """The runtime does not support this part of CRI."""
    return CriCallError("UNIMPLEMENTED", message)
