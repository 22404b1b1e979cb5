"""Writes to a cluster's store, a volume and an image until a boot ends, and looks for that data in the next boot.

What the cluster has acknowledged is noted on the host, where a power cut of the guest cannot lose it.
"""

import itertools
import os
import re
from pathlib import Path

from tests.machine.clusters import SHARE, GuestCluster, wait_for

BOOT_ID_FILE = "/proc/sys/kernel/random/boot_id"
BOOT_ID = Path(BOOT_ID_FILE).read_text().strip()
OBJECTS_BEFORE_CUT = 20

# It needs three seconds to save its data, and ignores further signals meanwhile.
WRITER = f"""
cd /data; touch lines saved
boot=$(cat {BOOT_ID_FILE}); count=$(wc -l <lines)
trap 'trap "" TERM; sleep 3; echo $boot >saved; sync saved; exit' TERM
echo "boot $boot found $count saved $(cat saved)."
while :; do
    echo line >>lines && sync lines . && count=$((count + 1)) && echo synced $count
    sleep 0.5
done
"""


def writer(cluster: GuestCluster) -> str:
    """Starts the pod that writes to a volume, or waits until it runs again."""
    if not _note(cluster, "writer").exists():
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "32Mi"}}}
        cluster.create("persistentvolumeclaims", "data", spec=claim)
        cluster.create_pod("writer", WRITER, volume={"persistentVolumeClaim": {"claimName": "data"}}, restart="Always")
        _note(cluster, "writer").touch()
    wait_for(lambda: re.search(f"boot {BOOT_ID}.*\nsynced", cluster.log("writer")), "the pod that writes")
    return "a pod writes to its volume"


def was_shut_down(cluster: GuestCluster) -> bool:
    return _note(cluster, "shutdown").exists()


def was_cut(cluster: GuestCluster) -> bool:
    return _note(cluster, "objects").exists()


def before_shutdown(cluster: GuestCluster) -> None:
    _note(cluster, "shutdown").write_text(BOOT_ID)


def after_shutdown(cluster: GuestCluster) -> str:
    (previous_boot,) = _take_note(cluster, "shutdown")
    first_line = cluster.log("writer").partition("\n")[0]
    assert f"saved {previous_boot}." in first_line, f"the pod was killed before it had saved its data: {first_line}"
    return "the pod has saved its data"


def new_image(cluster: GuestCluster) -> str:
    build = f"minik8s image build localhost/new:{BOOT_ID} busybox ./boot:/boot --output new.tar"
    cluster.run(f"echo {BOOT_ID} >boot; {build}; minik8s image load new.tar --name {cluster.engine}")
    _note(cluster, "image").write_text(BOOT_ID)
    return "it is loaded"


def before_power_cut(*clusters: GuestCluster) -> str:
    """Starts processes that write until the power is cut."""
    writers = []
    for cluster in clusters:
        _note(cluster, "objects").touch()
        if (pid := os.fork()) == 0:
            try:
                _write_objects(GuestCluster(cluster.owner, cluster.engine))
            finally:
                os._exit(1)
        writers.append(pid)
    notes = [_note(cluster, "objects") for cluster in clusters]
    wait_for(lambda: all(note.read_text().count("\n") >= OBJECTS_BEFORE_CUT for note in notes), "the first writes")
    assert not any(os.waitpid(pid, os.WNOHANG)[0] for pid in writers), "a write has failed"
    return "writes are in progress"


def after_power_cut(cluster: GuestCluster) -> str:
    acknowledged = set(_take_note(cluster, "objects"))
    lost = acknowledged - {item["metadata"]["name"] for item in cluster.get("configmaps")["items"]}
    assert not lost, f"these ConfigMaps are lost: {lost}"
    synced = int(_take_note(cluster, "lines")[-1])
    found = int(re.findall(r"found (\d+)", cluster.log("writer"))[0])
    assert found >= synced, f"the volume has {found} of {synced} synced lines"
    seen = f"all {len(acknowledged)} objects and {synced} synced lines are there"
    if not _note(cluster, "image").exists():
        return seen
    (previous_boot,) = _take_note(cluster, "image")
    cluster.create_pod("new-image", "cat /boot", image=f"localhost/new:{previous_boot}")
    result = cluster.finish_pod("new-image")
    assert result == ("Completed", f"{previous_boot}\n"), result
    return f"{seen}, and the image that was just loaded runs"


def _write_objects(cluster: GuestCluster) -> None:
    with (
        _note(cluster, "objects").open("a", buffering=1) as objects,
        _note(cluster, "lines").open("a", buffering=1) as lines,
    ):
        for number in itertools.count():
            name = f"{BOOT_ID}-{number}"
            cluster.create("configmaps", name)
            print(name, file=objects)
            if number % 10 == 0:
                print(re.findall(r"synced (\d+)", cluster.log("writer"))[-1], file=lines)


def _note(cluster: GuestCluster, name: str) -> Path:
    return SHARE / f"{cluster.owner}-{cluster.engine}.{name}"


def _take_note(cluster: GuestCluster, name: str) -> list[str]:
    words = _note(cluster, name).read_text().split()
    _note(cluster, name).unlink()
    return words
