"""What a Dockerfile puts into an image, and where the program then finds it."""

from pathlib import Path

import pytest

from minik8s.tools.install.dockerfile import image_that_runs, read_dockerfile
from minik8s.tools.install.pod_files import image_mounts


@pytest.fixture
def root(tmp_path: Path) -> Path:
    for name in ("project/src/main.py", "project/src/conf/a", "project/data/b", "outside"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    return tmp_path.resolve() / "project"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("FROM a\nWORKDIR /op\nCOPY --chown=1:1 src .", {"/op": "src"}),
        ("FROM a\nRUN mkdir -p /op && true\nADD src/main.py /op", {"/op/main.py": "src/main.py"}),
        (
            'FROM a\nARG TO=/op\nCOPY ["src/*.py", \\\n  "data", "${TO}/"]',
            {"/op/main.py": "src/main.py", "/op": "data"},
        ),
        (
            "FROM a AS b\nWORKDIR /w\nCOPY . .\nFROM c\nCOPY --from=b /w/data /op\nCOPY --from=b /w/built /",
            {"/op": "data"},
        ),
        ("FROM a AS b\nCOPY data /op\nFROM b", {"/op": "data"}),
        ("FROM a\nCOPY data /op\nRUN python <<'EOF'\nfrom os import sep\nEOF\n", {"/op": "data"}),
        ("FROM a\nCOPY ../outside /op\nCOPY missing /op\n# COPY data /op", {}),
    ],
    ids=["working directory", "into a directory", "several", "from a stage", "inherited", "script", "nothing"],
)
def test_copied_files_are_traced_to_the_repository(root: Path, text: str, expected: dict[str, str]) -> None:
    (root / "Dockerfile").write_text(text)
    files = read_dockerfile(root / "Dockerfile", root).files
    assert {place: str(Path(source).relative_to(root)) for place, source in files} == expected


def test_the_image_is_chosen_by_its_command_and_keeps_the_machines_own_variables(root: Path) -> None:
    (root / "Dockerfile").write_text('FROM a\nENTRYPOINT ["/agent"]')
    (root / "Dockerfile.op").write_text('FROM a\nENV A 1\nENV B="$A 2" PATH=/nowhere\nENTRYPOINT ["/manager"]')
    image = image_that_runs(root, ["manager"])
    assert image and image.variables == {"A": "1", "B": "1 2"}


def test_of_two_images_with_the_same_command_that_of_the_operator_is_taken(root: Path) -> None:
    for name in ("Dockerfile", "Dockerfile.operator", "Dockerfile.operator.other"):
        (root / name).write_text(f'FROM a\nENV FILE {name}\nENTRYPOINT ["/manager"]')
    image = image_that_runs(root, ["manager"])
    assert image and image.variables == {"FILE": "Dockerfile.operator"}


def test_files_of_the_image_hide_neither_volumes_nor_files_of_the_machine(root: Path) -> None:
    (root / "Dockerfile").write_text("FROM a\nWORKDIR /op\nCOPY src /op\nCOPY data /etc\nCOPY data/b /etc/passwd")
    assert image_mounts(read_dockerfile(root / "Dockerfile", root), [Path("/op/conf")], root) == {
        Path("/op/main.py"): root / "src/main.py",
        Path("/etc/b"): root / "data/b",
        root / "main.py": root / "src/main.py",
        root / "conf": root / "src/conf",
    }


@pytest.mark.parametrize(
    "text",
    [
        "FROM a\nWORKDIR /op\nCOPY src/conf assets\nCOPY data assets",
        "FROM a\nWORKDIR /op\nCOPY src/conf data assets/",
        "FROM a\nWORKDIR /op\nCOPY src/conf/a assets/a\nCOPY data/b assets",
        "FROM a AS b\nCOPY src/conf /w\nCOPY data/b /w/\nFROM c\nWORKDIR /op\nCOPY --from=b /w assets",
    ],
    ids=["two instructions", "one instruction", "into an implied directory", "in an earlier stage"],
)
def test_a_directory_is_assembled_from_several_sources(root: Path, text: str) -> None:
    (root / "Dockerfile").write_text(text)
    assert image_mounts(read_dockerfile(root / "Dockerfile", root), [], root) == {
        folder / "assets" / Path(name).name: root / name
        for folder in (Path("/op"), root)
        for name in ("src/conf/a", "data/b")
    }


def test_a_later_copy_replaces_a_file_and_keeps_the_others(root: Path) -> None:
    (root / "Dockerfile").write_text("FROM a\nCOPY src /op\nCOPY src/main.py /op/b\nCOPY data /op")
    image = read_dockerfile(root / "Dockerfile", root)
    assert image.source_of("/op/main.py") == root / "src/main.py"
    assert image.source_of("/op/b") == image_mounts(image, [], root)[Path("/op/b")] == root / "data/b"


def test_instructions_may_be_indented_with_tabs(tmp_path):
    (tmp_path / "Dockerfile").write_text("FROM scratch\n\tENV A=1\n\tRUN <<END\nenv B=2\nEND\n")
    assert read_dockerfile(tmp_path / "Dockerfile", tmp_path).variables == {"A": "1"}
