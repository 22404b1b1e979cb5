"""Writes the commands that messages advise for a cluster, so that users can paste them into a shell.

A command without --name and --data-dir works on the cluster `default` in the default data directory, which may be
another cluster than the one that the message is about. So no message builds such a command itself.
"""

import os
import shlex
from pathlib import Path

# Commands with these words replace or delete data. They always get --data-dir, because the shell into which they are
# pasted may have another default, for example without sudo.
_DESTRUCTIVE_WORDS = frozenset({"--delete", "leave", "--store-only", "--force-new-cluster"})


def advised_command(directory: Path, command: str, *arguments: str | Path, is_short: bool = False) -> str:
    """Return a command line for the cluster in `directory`, such as `minik8s up --name shop --stores 3`.

    `command` is split at spaces, and each of the `arguments` stays one word. With `is_short`, `--name default` is left
    out. A command that deletes the cluster is written by `advised_deletion`.
    """
    words = [*command.split(), *map(str, arguments)]
    selection = [] if is_short and directory.name == "default" else ["--name", directory.name]
    data_directory = directory.absolute().parent
    if data_directory != find_default_data_directory() or _DESTRUCTIVE_WORDS.intersection(words):
        selection += ["--data-dir", str(data_directory)]
    first_flag = next((index for index, word in enumerate(words) if word.startswith("--")), len(words))
    return shlex.join(["minik8s", *words[:first_flag], *selection, *words[first_flag:]])


def advised_deletion(directory: Path, loss: str = "its objects and volumes", command: str = "down --delete") -> str:
    """Return the command line that deletes the cluster in `directory`, followed by what is lost then."""
    return f"{advised_command(directory, command)} (this deletes {loss})"


def find_default_data_directory() -> Path | None:
    """Return $XDG_DATA_HOME/minik8s, or ~/.local/share/minik8s; None if there is no home directory."""
    if data_home := os.environ.get("XDG_DATA_HOME"):
        return Path(data_home) / "minik8s"
    try:
        return Path.home() / ".local/share/minik8s"
    except RuntimeError:
        return None
