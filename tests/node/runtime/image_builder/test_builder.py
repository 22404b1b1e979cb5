"""Images that are built from files of this machine, into a store and into an archive."""

import asyncio
import gzip
import json
import os
import py_compile
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest

from minik8s.node.runtime.engines.oci.image_copies import find_in_image, read_file
from minik8s.node.runtime.errors import CriCallError
from minik8s.node.runtime.image_builder import layer_packing
from minik8s.node.runtime.image_builder.builder import BuildProgress, build_archive, build_into_store
from minik8s.node.runtime.image_builder.image_tree import FIXED_TIME_S
from minik8s.node.runtime.image_builder.recipe import ImageRecipe, parse_host_path_argument
from minik8s.node.runtime.images.file_times import BUILDER, built_layers
from minik8s.node.runtime.images.image import Image
from minik8s.node.runtime.images.store import ImageStore
from tests.helpers.programs import missing_programs
from tests.node.runtime.images.serving import fake_registry
from tests.node.runtime.images.tars import directory, entry, image, link, oci_archive, tar

needs_busybox = pytest.mark.skipif(missing_programs("busybox"), reason="needs Debian's busybox-static")

BASE_LAYER = tar(directory("usr/bin"), entry("usr/bin/sh", b"shell"), link("bin", "usr/bin"), directory("tmp", 0o1777))
BASE = image(
    [BASE_LAYER],
    packed=[gzip.compress(BASE_LAYER)],
    Env=["PATH=/bin", "A=1", "B=1"],
    Cmd=["sh"],
    User="7",
    WorkingDir="/",
)


def recipe(*items: str | Path, **settings) -> ImageRecipe:
    return ImageRecipe(name="a:1", items=[parse_host_path_argument(str(item)) for item in items], **settings)


def built(home: Path, *items: str | Path, progress: BuildProgress | None = None, **settings) -> Image:
    return asyncio.run(build_into_store(ImageStore(home / "s"), recipe(*items, **settings), progress))


def write(home: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (home / name).parent.mkdir(parents=True, exist_ok=True)
        (home / name).write_text(text)


def file_of(built_image: Image, path: str) -> Path | None:
    """Returns the file that a container sees at a path."""
    return next(iter(find_in_image(built_image.layers[::-1], path)), None)


def text_of(built_image: Image, path: str) -> str:
    return read_file(built_image.layers[::-1], path).decode()


def run_in(built_image: Image, home: Path, *command: str) -> str:
    for layer in built_image.layers:
        subprocess.run(["cp", "-aT", layer, home / "root"], check=True)
    return subprocess.run(["chroot", home / "root", *command], check=True, capture_output=True, text=True).stdout


@pytest.fixture
def base(tmp_path: Path) -> str:
    asyncio.run(ImageStore(tmp_path / "s").load(oci_archive(tmp_path / "base.tar", *BASE, name="test.local/base:1")))
    return "test.local/base:1"


def test_image_built_from_a_directory_uses_it_as_the_root_filesystem(tmp_path):
    write(tmp_path, {"d/bin/run": "#!/bin/sh\n"})
    result = built(tmp_path, tmp_path / "d", command=["/bin/run", "-v"])
    assert (result.repo_tags, result.config.cmd) == (("docker.io/library/a:1",), ("/bin/run", "-v"))
    assert sorted(path.name for layer in result.layers for path in layer.iterdir()) == ["bin", "etc", "tmp"]
    assert text_of(result, "bin/run") == "#!/bin/sh\n"


def test_same_files_give_the_same_archive_and_id_wherever_and_whenever_they_were_written(tmp_path, base):
    for name, time_s in (("first", 1e9), ("second", 2e9)):
        write(tmp_path, {f"{name}/b": "b", f"{name}/a/a": "a"})
        os.utime(tmp_path / name / "b", (time_s, time_s))
        from_archive = recipe(f"{tmp_path / name}:/srv/www", base=str(tmp_path / "base.tar"))
        asyncio.run(build_archive(tmp_path / f"{name}.tar", from_archive))
    assert (tmp_path / "first.tar").read_bytes() == (tmp_path / "second.tar").read_bytes()
    (loaded,) = asyncio.run(ImageStore(tmp_path / "other").load(tmp_path / "first.tar"))
    assert loaded.id == built(tmp_path, f"{tmp_path}/second:/srv/www", base=base).id
    assert (text_of(loaded, "bin/sh"), text_of(loaded, "srv/www/a/a")) == ("shell", "a")


def test_archive_has_an_entry_for_each_directory_because_skopeo_cannot_create_others_without_root(tmp_path):
    write(tmp_path, {"app/a": "a"})
    asyncio.run(build_archive(tmp_path / "a.tar", recipe(tmp_path / "app")))
    directories = {""}
    with tarfile.open(tmp_path / "a.tar") as archive:
        for member in archive:
            assert member.name.rpartition("/")[0] in directories
            if member.isdir() and member.mode == 0o755:
                directories.add(member.name)


def test_archive_in_a_packed_directory_is_not_packed(tmp_path):
    archives = []
    for _ in range(2):
        asyncio.run(build_archive(tmp_path / "a.tar", recipe(f"{tmp_path}:/app")))
        archives.append((tmp_path / "a.tar").read_bytes())
    assert archives[0] == archives[1]
    assert [path.name for path in tmp_path.iterdir()] == ["a.tar"]


def test_settings_of_the_base_image_are_kept_and_added_to(tmp_path, base):
    write(tmp_path, {"app/main": ""})
    config = built(tmp_path, f"{tmp_path}/app:/app", base=base, env=["B=2=2", "C="], workdir="/app").config
    assert config.env == ("PATH=/bin", "A=1", "B=2=2", "C=")
    assert (config.cmd, config.user, config.working_dir) == (("sh",), "7", "/app")


def test_files_do_not_hide_the_links_and_directories_of_the_base_image(tmp_path, base):
    write(tmp_path, {"tool": "tool", "root/bin/other": "other", "root/tmp/cache": "cache"})
    result = built(tmp_path, f"{tmp_path}/tool:/bin/tool", tmp_path / "root", f"{tmp_path}/tool:/tmp", base=base)
    paths = ("bin/sh", "usr/bin/tool", "usr/bin/other", "tmp/cache", "tmp/tool")
    assert [text_of(result, path) for path in paths] == ["shell", "tool", "other", "cache", "tool"]
    assert file_of(result, "tmp").stat().st_mode & 0o7777 == 0o1777


def test_base_image_is_pulled_if_it_is_missing(tmp_path):
    async def scenario() -> None:
        async with fake_registry() as registry:
            registry.put("1", *BASE)
            on_base = recipe(f"{tmp_path}/app:/app", base=f"{registry.host}/a:1")
            stored = await build_into_store(ImageStore(tmp_path / "s"), on_base)
            await build_archive(tmp_path / "a.tar", on_base)
        assert text_of(stored, "bin/sh") == "shell"
        assert (await ImageStore(tmp_path / "other").load(tmp_path / "a.tar"))[0].id == stored.id
        assert await build_into_store(ImageStore(tmp_path / "s"), on_base) == stored  # The registry has gone.

    write(tmp_path, {"app/main": ""})
    asyncio.run(scenario())


def test_unchanged_path_is_neither_packed_nor_stored_again_although_a_lower_one_changes(tmp_path, base, monkeypatch):
    monkeypatch.setattr(layer_packing, "_SETTLED_NS", -(10**9))
    write(tmp_path, {"app/main": "old", "packages/large": "x" * 10_000})
    items = (f"{tmp_path}/app:/app", f"{tmp_path}/packages:/app/packages")
    first = built(tmp_path, *items, base=base)
    write(tmp_path, {"app/main": "newer"})
    progress = BuildProgress()
    second = built(tmp_path, *items, base=base, progress=progress)
    assert (text_of(second, "app/main"), progress.packed_bytes) == ("newer", len("newer"))
    assert [old == new for old, new in zip(first.layers, second.layers, strict=True)] == [True, False, True]

    asyncio.run(ImageStore(tmp_path / "s").remove(first.id))
    asyncio.run(ImageStore(tmp_path / "s").remove(second.id))
    assert built(tmp_path, *items, base=base) == second


def test_files_that_have_just_been_written_are_always_read_again(tmp_path):
    write(tmp_path, {"app/main": "old"})
    for _ in range(2):
        progress = BuildProgress()
        built(tmp_path, f"{tmp_path}/app:/app", progress=progress)
        assert progress.packed_bytes == len("old")


def test_upper_layer_follows_the_mode_of_a_directory_that_a_lower_one_has_created(tmp_path):
    write(tmp_path, {"app/main": "", "settings": ""})
    for mode in (0o750, 0o777):
        (tmp_path / "app").chmod(mode)
        result = built(tmp_path, f"{tmp_path}/app:/app", f"{tmp_path}/settings:/app/")
        assert file_of(result, "app").stat().st_mode & 0o777 == mode
        assert file_of(result, "app/settings")


def test_only_a_python_file_with_a_valid_compiled_file_keeps_its_time(tmp_path):
    write(tmp_path, {"app/compiled.py": "", "app/edited.py": ""})
    for source in (tmp_path / "app").iterdir():
        target = tmp_path / f"app/__pycache__/{source.stem}.cpython-311.pyc"
        os.utime(source, (1e9, 1e9))
        py_compile.compile(str(source), str(target), invalidation_mode=py_compile.PycInvalidationMode.TIMESTAMP)
    (tmp_path / "app/edited.py").touch()
    result = built(tmp_path, f"{tmp_path}/app:/app")
    assert [file_of(result, f"app/{name}.py").stat().st_mtime for name in ("compiled", "edited")] == [1e9, FIXED_TIME_S]


@pytest.mark.parametrize("way", ["store", "archive"])
def test_each_edit_gives_a_file_a_later_time_in_containers_even_if_it_is_undone(tmp_path, base, way):
    def times_after_writing(text: str) -> list[int]:
        write(tmp_path, {"www/page": text})
        item = f"{tmp_path}/www:/www"
        if way == "store":
            result = built(tmp_path, item, base=base)
        else:
            asyncio.run(build_archive(tmp_path / "a.tar", recipe(item, base=str(tmp_path / "base.tar"))))
            (result,) = asyncio.run(ImageStore(tmp_path / "s").load(tmp_path / "a.tar"))
        return [file_of(result, path).stat().st_mtime_ns for path in ("www/page", "bin/sh")]

    (first, shell), (edited, _), (undone, _), same = map(times_after_writing, ("one", "two", "one", "one"))
    assert (tmp_path / "base.tar").stat().st_mtime_ns <= first < edited < undone
    assert same == [undone, shell] and shell < first


def test_dockerignore_is_obeyed_within_directories_but_named_paths_are_packed(tmp_path):
    names = ("app/main", "app/.env", "app/own.log", "app/cache/a", "app/cache/keep", "dist/page", "dist/.env", ".env")
    write(tmp_path, dict.fromkeys(names, "x"))
    write(tmp_path, {".dockerignore": "**/.env\ndist\napp/cache\n!app/cache/keep", "app/.dockerignore": "*.log"})
    items = [f"{tmp_path / name}:/{name}" for name in ("app", "dist", ".env")]
    result = built(tmp_path, *items, project=tmp_path)
    assert [name for name in names if file_of(result, name)] == ["app/main", "app/cache/keep", "dist/page", ".env"]


@pytest.mark.parametrize(
    ("patterns", "packed"),
    [
        ("*\n!app/*.py", ["main.py"]),
        ("app\n!app/static", ["static/page"]),
        ("*\n!other\n**/.env", ["main.py", "static/page"]),
        ("\ufeffapp/.env", ["main.py", "static/page"]),
    ],
    ids=["allowed files", "allowed directory", "nothing allowed", "byte order mark"],
)
def test_named_directory_has_only_the_files_that_dockerignore_allows_if_there_are_any(tmp_path, patterns, packed):
    names = (".env", "main.py", "static/page")
    write(tmp_path / "app", dict.fromkeys(names, "x"))
    (tmp_path / ".dockerignore").write_bytes(patterns.encode())
    result = built(tmp_path, f"{tmp_path}/app:/app", project=tmp_path)
    assert [name for name in names if file_of(result, f"app/{name}")] == packed


@pytest.mark.parametrize(("target", "path"), [("project", "link/app"), ("project/app", "link")])
def test_dockerignore_of_the_project_applies_to_a_path_that_leads_through_a_link(tmp_path, target, path):
    write(tmp_path / "project", {".dockerignore": "app/.env", "app/.env": "", "app/main": ""})
    (tmp_path / "link").symlink_to(target)
    result = built(tmp_path, f"{tmp_path / path}:/app", project=tmp_path / "project")
    assert [path.name for path in file_of(result, "app").iterdir()] == ["main"]


@pytest.mark.parametrize("pattern", ["dist/*", "dist/**", "**"])
def test_named_directory_of_which_dockerignore_leaves_nothing_is_refused_unless_it_is_empty(tmp_path, pattern):
    write(tmp_path, {".dockerignore": pattern, "dist/index.html": "page"})
    with pytest.raises(CriCallError, match=r"leaves out everything in .*/dist"):
        built(tmp_path, f"{tmp_path}/dist:/www", project=tmp_path)
    (tmp_path / "dist/index.html").unlink()
    assert file_of(built(tmp_path, f"{tmp_path}/dist:/www", project=tmp_path), "www")


def test_hard_links_symbolic_links_and_names_that_are_not_utf_8_are_kept(tmp_path):
    write(tmp_path, {"d/a": "a", "d/\udcff": "b"})
    (tmp_path / "d/hard").hardlink_to(tmp_path / "d/a")
    (tmp_path / "d/soft").symlink_to("/etc/passwd")
    result = built(tmp_path, f"{tmp_path}/d:/d", f"{tmp_path}/d:/d")
    assert file_of(result, "d/hard").samefile(file_of(result, "d/a"))
    assert (text_of(result, "d/\udcff"), (result.layers[-1] / "d/soft").readlink()) == ("b", Path("/etc/passwd"))
    assert len(set(result.layers)) == len(result.layers)


@pytest.mark.skipif(os.geteuid() != 0, reason="chroot needs root")
def test_image_built_from_a_binary_includes_its_shared_libraries(tmp_path):
    result = built(tmp_path, shutil.which("env") or "", "sh")
    assert result.config.cmd == (shutil.which("env"),)
    assert "A=1" in run_in(result, tmp_path, "/bin/sh", "-c", "exec /usr/bin/env A=1")


def program_with_own_library(home: Path) -> Path:
    """Returns a copy of bash that needs `home/lib/libgreet.so.6`, a copy of its library for terminals."""
    listing = subprocess.run(["ldd", "/bin/bash"], capture_output=True, text=True, check=True).stdout
    library = next(word for word in listing.split() if word.startswith("/") and "libtinfo" in word)
    (home / "lib").mkdir()
    for source, target in ((library, home / "lib/libgreet.so.6"), ("/bin/bash", home / "greet")):
        target.write_bytes(Path(source).read_bytes().replace(b"libtinfo.so.6", b"libgreet.so.6"))
        target.chmod(0o755)
    return home / "greet"


@pytest.mark.skipif(os.geteuid() != 0, reason="chroot needs root")
def test_library_outside_of_the_default_directories_is_found_in_the_image(tmp_path, monkeypatch):
    program = program_with_own_library(tmp_path)
    with monkeypatch.context() as environment:
        environment.setenv("LD_LIBRARY_PATH", str(tmp_path / "lib"))
        result = built(tmp_path, program)
    assert run_in(result, tmp_path, str(program), "-c", "echo hello") == "hello\n"


def test_program_whose_library_is_nowhere_is_refused(tmp_path):
    program = program_with_own_library(tmp_path)
    with pytest.raises(CriCallError, match=r"greet needs the library libgreet\.so\.6"):
        built(tmp_path, program)
    assert built(tmp_path, program, f"{tmp_path}/lib:/usr/lib")


def test_directory_of_an_added_binary_is_appended_to_the_image_path_variable(tmp_path):
    write(tmp_path, {"opt/tool": "#!/bin/sh\n"})
    (tmp_path / "opt/tool").chmod(0o755)
    environment = built(tmp_path, tmp_path / "opt/tool", "sh").config.env
    assert environment == (f"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:{tmp_path}/opt",)


@needs_busybox
@pytest.mark.parametrize("own_file", ["data", "bin/tool", "usr/bin/tool", "usr/bin/sync"])
@pytest.mark.parametrize("busybox", ["busybox:/usr/bin/busybox", "busybox:/bin/busybox"])
def test_image_with_a_root_directory_and_busybox_has_bin_sh_and_its_own_files(tmp_path, own_file, busybox):
    (tmp_path / "d").mkdir(0o700)
    write(tmp_path / "d", {own_file: "own"})
    for items in ((busybox, tmp_path / "d"), (tmp_path / "d", busybox)):
        result = built(tmp_path, *items)
        assert (file_of(result, "bin/sh").name, text_of(result, own_file)) == ("busybox", "own")
        assert result.layers[-1].stat().st_mode & 0o005 == 0o005


@needs_busybox
def test_commands_of_busybox_do_not_replace_those_of_the_base_image(tmp_path, base):
    result = built(tmp_path, "busybox:/bin/busybox", base=base)
    assert (text_of(result, "bin/sh"), file_of(result, "bin/wget").name) == ("shell", "busybox")


def test_history_has_an_entry_for_each_layer(tmp_path, base):
    result = built(tmp_path, "sh:/opt/sh", base=base)
    assert len(json.loads(ImageStore(tmp_path / "s").read_configuration(result))["history"]) == len(result.layers)


def test_absolute_link_of_the_base_image_leads_from_its_root(tmp_path):
    archive = oci_archive(tmp_path / "base.tar", *image([tar(directory("run"), link("var/run", "/run"))]))
    write(tmp_path, {"pid": "1"})
    assert text_of(built(tmp_path, f"{tmp_path}/pid:/var/run/", base=str(archive)), "run/pid") == "1"


def test_library_of_the_base_image_is_not_replaced_by_that_of_this_machine(tmp_path, monkeypatch):
    program = program_with_own_library(tmp_path)
    library = f"{tmp_path}/lib/libgreet.so.6"
    archive = oci_archive(tmp_path / "base.tar", *image([tar(entry(library, b"of the base"))]))
    monkeypatch.setenv("LD_LIBRARY_PATH", str(tmp_path / "lib"))
    assert text_of(built(tmp_path, program, base=str(archive)), library) == "of the base"


def test_path_that_is_named_again_hides_what_was_named_in_between(tmp_path):
    write(tmp_path, {"a": "a", "b": "b"})
    assert text_of(built(tmp_path, *(f"{tmp_path / name}:/file" for name in "aba")), "file") == "a"


def test_history_entry_without_a_layer_does_not_shift_the_built_layers():
    history = [{"created_by": "COPY"}, {"created_by": BUILDER}, {"created_by": "ENV", "empty_layer": True}]
    assert built_layers(json.dumps({"history": history}).encode(), [Path("base"), Path("built")]) == [Path("built")]
