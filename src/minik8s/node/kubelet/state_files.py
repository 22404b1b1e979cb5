"""Reads the JSON files in which a kubelet keeps its state for the next one."""

from pathlib import Path

import msgspec

from minik8s.kit.process.log import get_logger

log = get_logger(__name__)


def read_state_file(file: Path) -> bytes | None:
    """Returns the content of a state file; None if it is missing, or is not JSON. Raises OSError.

    A power cut can leave such a file. It also ends all containers, so the kubelet prepares their pods again.
    """
    try:
        content = file.read_bytes()
        msgspec.json.decode(content)
    except FileNotFoundError:
        return None
    except ValueError as error:
        log.warning("ignoring a damaged state file", file=str(file), error=str(error))
        return None
    return content
