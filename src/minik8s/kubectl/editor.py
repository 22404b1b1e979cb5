"""Opens documents in the user's editor ($KUBE_EDITOR, $EDITOR or vi), for `kubectl edit`."""

import os
import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from minik8s.api.encoding.yaml_text import load_json_or_yaml
from minik8s.api.encoding.yaml_writer import dump_yaml
from minik8s.api.syntax.go_values import go_quote
from minik8s.client.blocking.errors import CommandError
from minik8s.client.blocking.status_error import ServerStatusError
from minik8s.kit.data.text_encoding import as_utf8, first_non_utf8_line
from minik8s.kubectl.output.printers import to_json

_COMMENT_LINE = re.compile(r"^#.*\n?", re.MULTILINE)
_INSTRUCTIONS = """# Save and close this file to send your changes, or empty it to cancel.
# Comments such as this one are not sent. If the server refuses the result,
# you get the file back with the reasons at its top.
#
"""


def edit_document_until_saved(before: dict[str, Any], save: Callable[[Any], bool], *, is_json: bool) -> bool:
    """Lets the user edit a document until `save` accepts it. Returns whether it was changed and saved.

    The editor opens again, with the error as a comment, while `save` raises ValueError or ServerStatusError.
    If an error ends this, the file with the changes stays. Users give it to `kubectl replace --force`.
    """
    text = to_json(before) if is_json else dump_yaml(before)
    descriptor, name = tempfile.mkstemp(prefix="kubectl-edit-", suffix=".json" if is_json else ".yaml")
    os.close(descriptor)
    path = Path(name)
    try:
        is_saved = _edit_until_saved(path, text, save)
    except BaseException:
        if path.exists() and _COMMENT_LINE.sub("", path.read_text(errors="replace")) not in (text, ""):
            print(f"A copy of your changes has been stored to {go_quote(name)}", file=sys.stderr)
        else:
            path.unlink(missing_ok=True)
        raise
    path.unlink()
    return is_saved


def _edit_until_saved(path: Path, text: str, save: Callable[[Any], bool]) -> bool:
    problem = ""
    while True:
        problem_comment = "".join(f"# {line}\n" for line in problem.splitlines())
        saved_text = _edit_text(path, _INSTRUCTIONS + problem_comment + text)
        edited_text = _COMMENT_LINE.sub("", saved_text)
        if not edited_text.strip():
            print("Edit cancelled, saved file was empty.", file=sys.stderr)
            return False
        if edited_text == text:
            if problem:
                raise CommandError("Edit cancelled, no valid changes were saved.")
            print("Edit cancelled, no changes made.", file=sys.stderr)
            return False

        text = edited_text
        try:
            return save(load_json_or_yaml(text.encode()))
        except ValueError as error:
            problem = f"the edited file is not YAML: {error}"
        except ServerStatusError as failure:
            problem = failure.printed_text()


def _edit_text(path: Path, text: str) -> str:
    """Opens the text in the editor, and returns the saved text. Raises CommandError if the editor fails."""
    editor = os.environ.get("KUBE_EDITOR") or os.environ.get("EDITOR") or "vi"
    path.write_text(text)
    try:
        process = subprocess.run([*shlex.split(editor), str(path)])
    except OSError as error:
        raise CommandError(f"unable to launch the editor {go_quote(editor)}") from error
    if process.returncode:
        raise CommandError(f"there was a problem with the editor {go_quote(editor)}")
    saved = as_utf8(path.read_bytes())
    if line_number := first_non_utf8_line(saved):
        raise CommandError(f"line {line_number} of the edited file is not in UTF-8")
    return saved.decode().replace("\r\n", "\n")
