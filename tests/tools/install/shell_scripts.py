"""Writes shell scripts that stand in for programs such as helm and kustomize."""

from pathlib import Path


def write_program(file: Path, script: str) -> None:
    file.write_text(f"#!/bin/sh\n{script}\n")
    file.chmod(0o755)
