"""Stand-ins for the official images of busybox, nginx, Redis and PostgreSQL, built from Debian's packages.

As the originals, they have entry points that chown their data and drop privileges, and logs that are links to
/dev/stdout. PostgreSQL trusts localhost, and asks all other clients for the password.
"""

import hashlib
import io
import json
import os
import re
import subprocess
import tarfile
from collections.abc import Mapping
from pathlib import Path

from minik8s.node.runtime.images.manifest import image_architecture

BUSYBOX = "busybox:1.36"
NGINX = "nginx:1.22"
NEWER_NGINX = "nginx:1.23"
REDIS = "redis:7"
POSTGRES = "postgres:15"

_POSTGRES = max(Path("/usr/lib/postgresql").glob("*"), default=Path("/usr/lib/postgresql/15"))
_PROGRAMS = {
    "busybox-static": Path("/bin/busybox"),
    "nginx-light": Path("/usr/sbin/nginx"),
    "redis-tools": Path("/usr/bin/redis-check-rdb"),  # Under the name redis-server, it is the server.
    "postgresql": _POSTGRES / "bin/initdb",
}
MISSING_PACKAGES = [package for package, program in _PROGRAMS.items() if not program.exists()]

_USERS = {"root": 0, "nginx": 101, "redis": 998, "postgres": 999, "nobody": 65534}
_PATH = f"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/bin:{_POSTGRES}/bin"
_NGINX_CONF = """\
user nginx;
error_log /var/log/nginx/error.log notice;
pid /run/nginx.pid;
events {}
http {
    access_log /var/log/nginx/access.log;
    include /etc/nginx/conf.d/*.conf;
}
"""
_REDIS_ENTRY_POINT = """\
#!/bin/sh -e
case "$1" in -* | *.conf) set -- redis-server "$@" ;; esac
if [ "$1" = redis-server ] && [ "$(id -u)" = 0 ]; then
    chown -R redis .
    exec /usr/local/bin/setpriv --reuid=redis --regid=redis --clear-groups "$0" "$@"
fi
[ "$1" != redis-server ] || set -- "$@" --protected-mode no
exec "$@"
"""
_POSTGRES_ENTRY_POINT = """\
#!/bin/sh -e
[ "$1" = postgres ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
    mkdir -p "$PGDATA"
    chown -R postgres "$PGDATA"
    chmod 700 "$PGDATA"
    exec /usr/local/bin/setpriv --reuid=postgres --regid=postgres --clear-groups "$0" "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    echo "$POSTGRES_PASSWORD" >/tmp/password
    initdb --no-sync --pwfile=/tmp/password
    echo "host all all all scram-sha-256" >>"$PGDATA/pg_hba.conf"
fi
exec "$@" -c listen_addresses='*'
"""


def write_archive(archive: Path) -> None:
    """Writes all images into one archive, as `docker save` does."""
    base = _base_layer()
    entry_point = {"Entrypoint": ["docker-entrypoint.sh"]}
    nginx = entry_point | {"Cmd": ["nginx", "-g", "daemon off;"], "StopSignal": "SIGQUIT"}
    redis = entry_point | {"Cmd": ["redis-server"], "WorkingDir": "/data", "Volumes": {"/data": {}}}
    postgres = entry_point | {"Cmd": ["postgres"], "StopSignal": "SIGINT"}
    postgres["Env"] = [_PATH, "PGDATA=/var/lib/postgresql/data"]
    images = [
        ([BUSYBOX], [base], {"Cmd": ["sh"]}),
        ([NGINX, NEWER_NGINX], [base, _nginx_layer()], nginx),
        ([REDIS], [base, _redis_layer()], redis),
        ([POSTGRES], [base, _postgres_layer()], postgres),
    ]
    whole = _Tar()
    manifest = []
    for number, (names, layers, config) in enumerate(images):
        by_digest = {hashlib.sha256(layer).hexdigest(): layer for layer in layers}
        document = {"architecture": image_architecture(os.uname().machine), "os": "linux"}
        document["config"] = {"Env": [_PATH]} | config
        document["rootfs"] = {"type": "layers", "diff_ids": [f"sha256:{digest}" for digest in by_digest]}
        whole.add_files(by_digest | {f"{number}.json": json.dumps(document)})
        manifest.append({"Config": f"{number}.json", "RepoTags": names, "Layers": list(by_digest)})
    whole.add_files({"manifest.json": json.dumps(manifest)})
    archive.write_bytes(whole.to_bytes())
    archive.chmod(0o644)


def _base_layer() -> bytes:
    layer = _Tar()
    layer.add_program(_PROGRAMS["busybox-static"], "/bin/busybox")
    for applet in set(subprocess.check_output(["/bin/busybox", "--list"], text=True).split()) - {"busybox"}:
        layer.add_link(f"/bin/{applet}", "busybox")
    layer.add_program(Path("/usr/bin/setpriv"), "/usr/local/bin/setpriv")
    passwd = "".join(f"{name}:x:{uid}:{uid}::/tmp:/bin/sh\n" for name, uid in _USERS.items())
    group = "".join(f"{name}:x:{gid}:\n" for name, gid in _USERS.items())
    layer.add_files({"/etc/passwd": passwd, "/etc/group": group})
    layer.add_directory("/tmp", mode=0o1777)
    layer.add_directory("/run")
    layer.add_link("/var/run", "/run")
    return layer.to_bytes()


def _nginx_layer() -> bytes:
    layer = _Tar()
    layer.add_program(_PROGRAMS["nginx-light"], "/usr/sbin/nginx")
    layer.add_files(
        {
            "/usr/local/bin/docker-entrypoint.sh": '#!/bin/sh\nexec "$@"\n',
            "/etc/nginx/nginx.conf": _NGINX_CONF,
            "/etc/nginx/conf.d/default.conf": "server { listen 80; root /usr/share/nginx/html; }\n",
            "/usr/share/nginx/html/index.html": "Welcome to nginx!\n",
        }
    )
    layer.add_directory("/var/lib/nginx")
    layer.add_link("/var/log/nginx/access.log", "/dev/stdout")
    layer.add_link("/var/log/nginx/error.log", "/dev/stderr")
    return layer.to_bytes()


def _redis_layer() -> bytes:
    layer = _Tar()
    layer.add_program(_PROGRAMS["redis-tools"], "/usr/local/bin/redis-server")
    layer.add_program(Path("/usr/bin/redis-cli"), "/usr/local/bin/redis-cli")
    layer.add_files({"/usr/local/bin/docker-entrypoint.sh": _REDIS_ENTRY_POINT})
    layer.add_directory("/data", owner="redis")
    return layer.to_bytes()


def _postgres_layer() -> bytes:
    layer = _Tar()
    for name in ("bin/postgres", "bin/initdb", "bin/psql", "bin/pg_isready", "lib/plpgsql.so", "lib/dict_snowball.so"):
        layer.add_program(_POSTGRES / name, str(_POSTGRES / name))
    shared = Path("/usr/share/postgresql", _POSTGRES.name)
    for pattern in ("*", "timezonesets/Default", "tsearch_data/*.stop", "extension/plpgsql*"):
        layer.add_files({str(file): file.read_bytes() for file in shared.glob(pattern) if file.is_file()})
    layer.add_files({"/usr/local/bin/docker-entrypoint.sh": _POSTGRES_ENTRY_POINT})
    layer.add_directory("/usr/share/zoneinfo")
    layer.add_directory("/run/postgresql", owner="postgres")
    return layer.to_bytes()


class _Tar:
    """A tar file in memory, which has each path once."""

    def __init__(self) -> None:
        self._entries: dict[str, tuple[tarfile.TarInfo, bytes]] = {}

    def add_files(self, files: Mapping[str, str | bytes]) -> None:
        for path, content in files.items():
            self._add(path, tarfile.REGTYPE, content.encode() if isinstance(content, str) else content)

    def add_program(self, program: Path, path: str) -> None:
        """Adds a program of this machine, and the libraries that it needs."""
        libraries = re.findall(r"(/\S+) \(0x", subprocess.run(["ldd", program], capture_output=True, text=True).stdout)
        self.add_files({path: program.read_bytes()} | {library: Path(library).read_bytes() for library in libraries})

    def add_link(self, path: str, target: str) -> None:
        self._add(path, tarfile.SYMTYPE).linkname = target

    def add_directory(self, path: str, *, mode: int = 0o755, owner: str = "root") -> None:
        entry = self._add(path, tarfile.DIRTYPE)
        entry.mode = mode
        entry.uid = entry.gid = _USERS[owner]

    def to_bytes(self) -> bytes:
        output = io.BytesIO()
        with tarfile.open(fileobj=output, mode="w") as tar:
            for entry, content in self._entries.values():
                tar.addfile(entry, io.BytesIO(content))
        return output.getvalue()

    def _add(self, path: str, kind: bytes, content: bytes = b"") -> tarfile.TarInfo:
        entry = tarfile.TarInfo(path.lstrip("/"))
        entry.type = kind
        entry.size = len(content)
        entry.mode = 0o755
        self._entries[path] = (entry, content)
        return entry
