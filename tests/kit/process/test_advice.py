"""Advised commands select their own cluster, and can be pasted into a shell."""

import shlex
from pathlib import Path

import pytest

from minik8s.kit.process.advice import advised_command, advised_deletion

USUAL = Path("/data/minik8s")


@pytest.fixture(autouse=True)
def data_home(monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", "/data")


def test_default_data_directory_is_left_out():
    assert advised_command(USUAL / "shop", "up --stores 3") == "minik8s up --name shop --stores 3"
    assert advised_command(USUAL / "default", "status") == "minik8s status --name default"
    assert advised_command(USUAL / "default", "status", is_short=True) == "minik8s status"


def test_other_data_directory_and_arguments_are_quoted():
    line = advised_command(Path("/my $disk/shop"), "restore", Path("it's; here"))
    assert shlex.split(line) == ["minik8s", "restore", "it's; here", "--name", "shop", "--data-dir", "/my $disk"]


def test_deletion_names_even_the_default_data_directory_and_says_what_is_lost():
    assert advised_deletion(USUAL / "default") == (
        "minik8s down --name default --data-dir /data/minik8s --delete (this deletes its objects and volumes)"
    )
