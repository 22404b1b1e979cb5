"""For probes: finds the number of a named port, joins host and port, and words connection errors as Go does. Pure."""

import os

from minik8s.api.core_v1 import Container


def port_number(port: int | str, container: Container) -> int:
    """Returns a port that is given as a number, or by its name in the container. Raises ValueError."""
    if isinstance(port, int) or port.isdigit():
        return int(port)
    for candidate in container.ports or ():
        if candidate.name == port:
            return int(candidate.containerPort)
    raise ValueError(f"couldn't find port: {port} in container {container.name}")


def join_host_port(host: str, port: int) -> str:
    """Returns host and port as in a URL."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def connection_error_text(error: OSError) -> str:
    """Returns the plain reason, such as `connection refused`, without the call and address that Python adds."""
    return os.strerror(error.errno).lower() if error.errno else str(error)
