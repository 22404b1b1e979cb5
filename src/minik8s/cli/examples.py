"""`minik8s examples`: writes out the files of the tutorials, which the package has in its folder `examples`."""

import shlex
import sys
from pathlib import Path

import click

_EXAMPLES = Path(__file__).parent.parent / "examples"
_ANY_PYTHON = "#!/usr/bin/env python3\n"
_KEPT = "  kept your version of {path}; to get the original, delete it and run this command again"


@click.command()
@click.argument("directory", type=click.Path(file_okay=False, path_type=Path), default="minik8s-examples")
def command(directory: Path) -> None:
    """Write the files of the tutorials into DIRECTORY, by default ./minik8s-examples.

    Each tutorial gets a folder. Files that exist are not overwritten. The example programs run with the Python of this
    installation, which has the libraries that they need.

    \b
    minik8s examples
    cd minik8s-examples/first-cluster
    """
    lines = []
    for tutorial in sorted(_EXAMPLES.iterdir()):
        lines.append(str(directory / tutorial.name))
        for source in sorted(tutorial.rglob("*")):
            path = directory / source.relative_to(_EXAMPLES)
            if source.suffix in {".py", ".yaml"} and not _write(path, _with_own_python(source.read_text("utf-8"))):
                lines.append(_KEPT.format(path=path))
    click.echo("\n".join(lines))  # This comes last, because a reader such as `head` ends the command when it exits.


def _with_own_python(text: str) -> str:
    """Let a program start with this Python. After an installation by pipx or uv, `python3` lacks our dependencies."""
    if not text.startswith(_ANY_PYTHON):
        return text
    # The kernel ends the path of an interpreter at the first space, whereas `env -S` understands quotes.
    python = f"/usr/bin/env -S {shlex.quote(sys.executable)}" if " " in sys.executable else sys.executable
    return f"#!{python}\n{text.removeprefix(_ANY_PYTHON)}"


def _write(path: Path, text: str) -> bool:
    """Writes a file unless it exists. Returns whether it has this text now."""
    try:
        if not path.exists():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch(0o777 if text.startswith("#!") else 0o666)
            path.write_text(text, "utf-8")
        return path.read_bytes() == text.encode()
    except OSError as error:
        raise click.ClickException(f"cannot write {path}: {error.strerror}") from error
