"""What CSI drivers are asked for, in which order, and what comes of it when a driver or the kubelet dies."""

import asyncio
import json
import os
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import pytest

from minik8s.api import core_v1
from minik8s.api.errors import StatusError
from minik8s.api.storage_v1 import CSIDriver
from minik8s.api.volumes.attachments import attachment_name
from minik8s.client.csi_connection import CsiConnectionError
from minik8s.kit.linux import kernel
from minik8s.kit.linux.tree_usage import stat_tree
from minik8s.node.kubelet.spec.downward_api import NodeFieldValues
from minik8s.node.kubelet.volumes import csi_paths, volumes
from minik8s.node.kubelet.volumes.csi import sources
from minik8s.node.kubelet.volumes.csi.errors import CsiDriverError
from minik8s.node.kubelet.volumes.csi.volumes import ClaimWithVolume
from minik8s.wire.csi import csi_pb2 as csi
from tests.api.storage import claim, held, volume
from tests.control.apiserver.harness import running
from tests.helpers.clocks import HandClock
from tests.helpers.waiting import until
from tests.node.kubelet.volumes.csi.driver import ABILITIES, ALL, NAME, Crash, StrictDriver
from tests.node.kubelet.volumes.csi.node import Api, Node, user

ADDRESSES = NodeFieldValues(pod_ip="127.9.0.2", host_ip="10.0.0.1", allocatable={})
BLOCK = {"volumeMode": "Block"}


def with_attachment() -> Api:
    """An API whose driver's volumes are attached, with the VolumeAttachment of `pv-1`."""
    api = Api(attachRequired=True)
    spec = {"attacher": NAME, "nodeName": "n1", "source": {"persistentVolumeName": "pv-1"}}
    about = {"metadata": {}, "spec": spec, "status": {"attached": True}}
    api.objects["volumeattachments", attachment_name(NAME, "h-pv-1", "n1")] = about
    return api


def behind(name="pv-1", size="1Gi", had="1Gi", **spec):
    source = {"driver": NAME, "volumeHandle": f"h-{name}", "fsType": "ext4"} | spec.pop("csi", {})
    made = volume(name, size, phase="Bound", hostPath=None, csi=source, claimRef=held(), **spec)
    return ClaimWithVolume(claim(status={"phase": "Bound", "capacity": {"storage": had}}), made)


@pytest.fixture
def root(tmp_path):
    (tmp_path / "data").mkdir()
    return tmp_path / "kubelet"


def calls(driver):
    kinds = (type(request).__name__.removeprefix("Node").removesuffix("Request") for request in driver.requests)
    return [kind for kind in kinds if kind != "GetCapabilities"]


def test_a_volume_is_staged_once_and_published_to_each_pod(root, tmp_path):
    async def main():
        driver = StrictDriver(tmp_path / "data")
        node = Node(root, driver)
        for uid in ("u1", "u2"):
            await node.volumes.set_up(user(uid), {"v": behind()})
        assert calls(driver) == ["StageVolume", "PublishVolume", "PublishVolume"]
        staged = driver.made(csi.NodeStageVolumeRequest)[0]
        assert staged.staging_target_path.startswith(f"{root}/plugins/kubernetes.io/csi/{NAME}/")
        assert staged.staging_target_path.endswith("/globalmount")
        assert [*driver.published] == [
            f"{root}/pods/{uid}/volumes/kubernetes.io~csi/pv-1/mount" for uid in ("u1", "u2")
        ]
        assert staged.volume_capability.access_mode.mode == csi.VolumeCapability.AccessMode.SINGLE_NODE_MULTI_WRITER
        driver.requests.clear()
        await node.volumes.release("u1")
        await node.volumes.release("u2")
        assert calls(driver) == ["UnpublishVolume", "UnpublishVolume", "UnstageVolume"]
        assert node.files() == []

    asyncio.run(main())


@pytest.mark.long
@pytest.mark.parametrize("mode", [{}, BLOCK], ids=["files", "device"])
@pytest.mark.parametrize("abilities", [ALL, ()], ids=["stages", "does not stage"])
@pytest.mark.parametrize("is_done", [True, False], ids=["answer lost", "request lost"])
@pytest.mark.parametrize("victim", ["driver", "kubelet"])
def test_volume_setup_and_teardown_recover_from_a_driver_or_kubelet_crash_at_any_call(
    tmp_path, victim, is_done, abilities, mode
):
    async def life(root, driver) -> None:
        """A volume comes to a pod and goes; whatever fails is tried again, by a new kubelet if the old one died."""
        node, pod = Node(root, driver), user()

        async def insist(step) -> None:
            while True:
                try:
                    return await step()
                except CsiDriverError as error:
                    assert error.is_passing
                except Crash:
                    node.start()
                    assert await node.volumes.load_volume_use_records() <= {"u1"}

        await insist(lambda: node.volumes.set_up(pod, {"v": behind(size="2Gi", **mode)}))
        assert [*driver.published.values()] == ["h-pv-1"]
        assert driver.sizes.get("h-pv-1") == (2 << 30 if abilities else None)
        await insist(lambda: node.volumes.release("u1"))
        while not await insist(node.volumes.unstage_unused):
            pass
        assert (driver.staged, driver.published, node.files()) == ({}, {}, [])

    async def main() -> None:
        death = Crash() if victim == "kubelet" else None
        number = 0
        while True:
            number += 1
            data = tmp_path / str(number)
            data.mkdir()
            driver = StrictDriver(data, abilities, dies_at=number, is_done=is_done, death=death)
            await life(data / "kubelet", driver)
            if len(driver.requests) < number:
                return

    asyncio.run(main())


@pytest.mark.parametrize("mode", [{}, BLOCK], ids=["files", "device"])
def test_volumes_of_a_pod_deleted_while_the_kubelet_was_down_are_released(root, tmp_path, mode):
    async def main():
        node = Node(root, StrictDriver(tmp_path / "data"))
        await node.volumes.set_up(user(), {"v": behind(**mode)})
        assert csi_paths.has_published_volumes(root / "pods/u1")
        node.start()
        assert await node.volumes.load_volume_use_records() == {"u1"}
        await node.volumes.release("u1")
        assert not node.driver.staged and not node.files()

    asyncio.run(main())


def test_files_left_in_the_mount_path_after_unpublish_are_not_deleted(root, tmp_path):
    async def main():
        driver = StrictDriver(tmp_path / "data")
        node = Node(root, driver)
        await node.volumes.set_up(user(), {"v": behind()})
        driver.NodeUnpublishVolume = lambda request: csi.NodeUnpublishVolumeResponse()
        mount = csi_paths.mount_path(root / "pods/u1", "pv-1")
        mount.unlink()
        mount.mkdir()
        (mount / "precious").touch()
        with pytest.raises(CsiDriverError, match="not empty"):
            await node.volumes.release("u1")
        assert (mount / "precious").exists()

    asyncio.run(main())


@pytest.mark.parametrize("mode", [{}, BLOCK], ids=["files", "device"])
@pytest.mark.parametrize("is_restarted", [False, True])
def test_failed_node_unstage_volume_does_not_block_pod_cleanup_and_is_retried(root, tmp_path, is_restarted, mode):
    async def main():
        driver = StrictDriver(tmp_path / "data")
        node, found = Node(root, driver, with_attachment()), behind(**mode)
        await node.volumes.set_up(user(), {"v": found})
        errors = [CsiConnectionError("INVALID_ARGUMENT", "it is busy")] * 2

        def refuse(request):
            if errors:
                raise errors.pop()
            return StrictDriver.NodeUnstageVolume(driver, request)

        driver.NodeUnstageVolume = refuse
        await node.volumes.release("u1")
        if is_restarted:
            node.start()
            assert not await node.volumes.load_volume_use_records()
        assert len(node.api.node["status"]["volumesInUse"]) == 1
        assert not await node.volumes.unstage_unused()
        await node.volumes.set_up(user("u2"), {"v": found})
        assert await node.volumes.unstage_unused()
        assert driver.staged and len(driver.made(csi.NodeStageVolumeRequest)) == 2
        await node.volumes.release("u2")
        assert (driver.staged, driver.published, node.files()) == ({}, {}, [])
        assert node.api.node["status"]["volumesInUse"] == []

    asyncio.run(main())


def test_volume_with_a_failed_unstage_stays_staged_while_a_new_pod_uses_it(root, tmp_path):
    async def main():
        driver = StrictDriver(tmp_path / "data")
        node, found = Node(root, driver), behind()
        await node.volumes.set_up(user(), {"v": found})

        def refuse(request):
            del driver.NodeUnstageVolume
            raise CsiConnectionError("INVALID_ARGUMENT", "it is busy")

        driver.NodeUnstageVolume = refuse
        await node.volumes.release("u1")
        for uid in ("u2", "u3"):
            await node.volumes.set_up(user(uid), {"v": found})
        await node.volumes.release("u2")
        assert driver.staged
        await node.volumes.release("u3")
        assert (driver.staged, driver.published, node.files()) == ({}, {}, [])

    asyncio.run(main())


@pytest.mark.parametrize("mode", [{}, BLOCK], ids=["files", "device"])
@pytest.mark.parametrize(("code", "ends"), [("INVALID_ARGUMENT", []), ("DEADLINE_EXCEEDED", ["UnstageVolume"])])
def test_failed_stage_is_followed_by_unstage_only_if_its_outcome_is_uncertain(root, tmp_path, code, ends, mode):
    async def main():
        node = Node(
            root, StrictDriver(tmp_path / "data", dies_at=2, is_done=False, death=CsiConnectionError(code, "no"))
        )
        with pytest.raises(CsiDriverError, match="MountDevice"):
            await node.volumes.set_up(user(), {"v": behind(**mode)})
        await node.volumes.release("u1")
        assert [call for call in calls(node.driver) if call == "UnstageVolume"] == ends
        assert node.files() == []

    asyncio.run(main())


def test_attachable_volume_is_awaited_and_reported_in_use(root, tmp_path):
    async def main():
        api = Api(attachRequired=True)
        api.is_attaching = False
        node = Node(root, StrictDriver(tmp_path / "data"), api)
        with pytest.raises(CsiDriverError, match="not attached according to node status") as raised:
            await node.volumes.set_up(user(), {"v": behind()})
        assert raised.value.is_passing and raised.value.is_expected and calls(node.driver) == []
        assert api.node["status"]["volumesInUse"] == [f"kubernetes.io/csi/{NAME}^h-pv-1"]
        api.is_attaching = True
        spec = {"attacher": NAME, "nodeName": "n1", "source": {"persistentVolumeName": "pv-1"}}
        status = {"attached": True, "attachmentMetadata": {"lun": "7"}}
        attachment = {"metadata": {}, "spec": spec, "status": status}
        key = "volumeattachments", attachment_name(NAME, "h-pv-1", "n1")
        deleted = {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}
        for unusable in (None, attachment | deleted, attachment | {"status": {"attached": False}}):
            api.objects[key] = unusable
            with pytest.raises(CsiDriverError, match="WaitForAttach"):
                await node.volumes.set_up(user(), {"v": behind()})
        api.objects[key] = attachment
        await node.volumes.set_up(user(), {"v": behind()})
        assert [dict(one.publish_context) for one in node.driver.made(csi.NodePublishVolumeRequest)] == [{"lun": "7"}]
        await node.volumes.release("u1")
        assert api.node["status"]["volumesInUse"] == []

    asyncio.run(main())


@pytest.mark.parametrize(("code", "age_s", "is_rejected"), [(8, 200, True), (8, 100, False), (13, 200, False)])
def test_pod_is_rejected_with_volume_attachment_limit_exceeded_when_the_node_is_full(
    root, tmp_path, code, age_s, is_rejected
):
    async def main():
        api = Api(attachRequired=True, nodeAllocatableUpdatePeriodSeconds=10)
        api.is_attaching = False
        created = datetime.fromtimestamp(HandClock().now_s() - age_s, UTC).isoformat().replace("+00:00", "Z")
        api.objects["volumeattachments", attachment_name(NAME, "h-pv-1", "n1")] = {
            "metadata": {"creationTimestamp": created},
            "spec": {"attacher": NAME, "nodeName": "n1", "source": {"persistentVolumeName": "pv-1"}},
            "status": {"attached": False, "attachError": {"errorCode": code, "message": "full"}},
        }
        node = Node(root, StrictDriver(tmp_path / "data"), api)
        with pytest.raises(CsiDriverError) as raised:
            await node.volumes.set_up(user(), {"v": behind()})
        reason = raised.value.verdict and raised.value.verdict.reason
        assert reason == ("VolumeAttachmentLimitExceeded" if is_rejected else None)
        assert node.drivers.updated == ([NAME] if is_rejected else [])

    asyncio.run(main())


def test_volume_leaves_volumes_in_use_when_attach_required_becomes_false(root, tmp_path):
    async def main():
        api = Api(attachRequired=True)
        api.is_attaching = False
        node = Node(root, StrictDriver(tmp_path / "data"), api)
        with pytest.raises(CsiDriverError, match="not attached"):
            await node.volumes.set_up(user(), {"v": behind()})
        assert api.node["status"]["volumesInUse"] == [f"kubernetes.io/csi/{NAME}^h-pv-1"]
        api.objects["csidrivers", NAME]["spec"]["attachRequired"] = False
        await node.volumes.set_up(user(), {"v": behind()})
        assert api.node["status"]["volumesInUse"] == []

    asyncio.run(main())


@pytest.mark.parametrize("is_killed", [False, True])
def test_volume_leaves_volumes_in_use_after_an_api_outage(root, tmp_path, is_killed):
    async def main():
        api = with_attachment()
        node = Node(root, StrictDriver(tmp_path / "data"), api)
        await node.volumes.set_up(user(), {"v": behind()})
        assert len(api.node["status"]["volumesInUse"]) == 1
        api.is_away = True
        with pytest.raises(StatusError):
            await node.volumes.release("u1")
        api.is_away = False
        if is_killed:
            node.start()
            assert not await node.volumes.load_volume_use_records()
            async with running(node.volumes.attachments.run()):
                await until(lambda: not api.node["status"]["volumesInUse"])
        else:
            await node.volumes.release("u1")
        assert api.node["status"]["volumesInUse"] == []

    asyncio.run(main())


def test_volume_leaves_volumes_in_use_after_an_earlier_report_has_arrived_late(root, tmp_path):
    async def main():
        api = with_attachment()
        node = Node(root, StrictDriver(tmp_path / "data"), api)
        await node.volumes.set_up(user(), {"v": behind()})
        earlier = api.node["status"]["volumesInUse"]
        await node.volumes.release("u1")
        api.node["status"]["volumesInUse"] = earlier
        shown = msgspec.convert({"status": {"volumesInUse": earlier}}, core_v1.Node)
        async with running(node.volumes.attachments.run()):
            node.volumes.attachments.on_node_changed("MODIFIED", None, shown)
            await until(lambda: not api.node["status"]["volumesInUse"], within_s=5)

    asyncio.run(main())


@pytest.mark.parametrize("mode", [{}, BLOCK], ids=["files", "device"])
def test_read_write_once_pod_volume_is_mounted_for_a_second_pod_only_after_release(root, tmp_path, mode):
    async def main():
        node, found = Node(root, StrictDriver(tmp_path / "data")), behind(accessModes=["ReadWriteOncePod"], **mode)
        await node.volumes.set_up(user("u1"), {"v": found})
        with pytest.raises(CsiDriverError, match="is already in use by another pod") as raised:
            await node.volumes.set_up(user("u2"), {"v": found})
        assert raised.value.is_passing
        await node.volumes.release("u1")
        await node.volumes.set_up(user("u2"), {"v": found})
        assert len(node.driver.published) == 1

    asyncio.run(main())


def test_resized_volume_is_expanded_on_the_node_while_the_pod_runs(root, tmp_path):
    async def main():
        node = Node(root, StrictDriver(tmp_path / "data"))
        await node.volumes.set_up(user(), {"v": behind()})
        waits = [
            {"type": type_, "status": "True"}
            for type_ in ("FileSystemResizePending", "Resizing", "NodeResizeError", "ControllerResizeError")
        ]
        grown = behind(size="3Gi")
        grown.claim.status.conditions = claim(status={"conditions": waits}).status.conditions
        await node.volumes.set_up(user(), {"v": grown}, is_refresh=True)
        assert calls(node.driver) == ["StageVolume", "PublishVolume", "ExpandVolume"]
        assert node.driver.sizes == {"h-pv-1": 3 << 30}
        [status] = node.api.claims
        assert status == {"capacity": {"storage": "3Gi"}, "conditions": None, "allocatedResourceStatuses": None}
        assert await node.volumes.volume_stats() == {
            "u1": [
                {
                    "name": "v",
                    "pvcRef": {"name": "c", "namespace": "d"},
                    "availableBytes": 6,
                    "capacityBytes": 10,
                    "usedBytes": 4,
                }
            ]
        }

    asyncio.run(main())


def pending(size, asked, state="NodeResizePending", had="1Gi"):
    """A claim whose resizer has left the rest of its growth to the node."""
    found = behind(size=size, had=had)
    found.claim.spec.resources.requests = {"storage": asked}
    found.claim.status.allocatedResources = {"storage": size}
    found.claim.status.allocatedResourceStatuses = {"storage": state}
    return found


def test_pvc_status_reports_node_expansion_progress_and_the_new_capacity(root, tmp_path):
    async def main():
        node = Node(root, StrictDriver(tmp_path / "data"))
        await node.volumes.set_up(user(), {"v": pending("3Gi", "4Gi")})
        assert node.driver.sizes == {"h-pv-1": 3 << 30}
        begun, done = node.api.claims
        assert begun == {"allocatedResourceStatuses": {"storage": "NodeResizeInProgress"}}
        assert done == {"capacity": {"storage": "3Gi"}, "conditions": None, "allocatedResourceStatuses": None}
        node.driver.requests.clear()
        await node.volumes.set_up(user(), {"v": pending("3Gi", "2Gi", "ControllerResizeInProgress")}, is_refresh=True)
        await node.volumes.set_up(user(), {"v": pending("3Gi", "3Gi", "NodeResizeInfeasible")}, is_refresh=True)
        assert calls(node.driver) == []

    asyncio.run(main())


@pytest.mark.parametrize(
    ("code", "asked", "states"),
    [
        ("OUT_OF_RANGE", "3Gi", ["NodeResizeInfeasible", "NodeResizeInfeasible"]),
        ("INTERNAL", "3Gi", [None, None]),
        ("INTERNAL", "2Gi", [None, "NodeResizeInfeasible"]),  # The user asks for less meanwhile.
        ("UNAVAILABLE", "2Gi", []),
    ],
)
def test_failed_node_expansion_sets_node_resize_error_or_infeasible_on_the_pvc(root, tmp_path, code, asked, states):
    async def main():
        driver = StrictDriver(tmp_path / "data")

        def refuse(request):
            raise CsiConnectionError(code, "no")

        driver.NodeExpandVolume = refuse
        node = Node(root, driver)
        for _ in range(2):
            with pytest.raises(CsiDriverError, match="NodeExpandVolume"):
                await node.volumes.set_up(user(), {"v": pending("3Gi", asked, "NodeResizeInProgress")}, is_refresh=True)
        assert [one.get("allocatedResourceStatuses", {}).get("storage") for one in node.api.claims] == states
        conditions = [condition for one in node.api.claims for condition in one["conditions"]]
        assert {one["type"] for one in conditions} == ({"NodeResizeError"} if states else set())

    asyncio.run(main())


def test_volume_is_published_unexpanded_if_the_driver_refuses_online_expansion(root, tmp_path):
    async def main():
        driver = StrictDriver(tmp_path / "data")

        def refuse(request):
            raise CsiConnectionError("FAILED_PRECONDITION", "in use")

        driver.NodeExpandVolume = refuse
        node = Node(root, driver)
        await node.volumes.set_up(user(), {"v": pending("3Gi", "3Gi")})
        assert driver.published and "capacity" not in node.api.claims[-1]

    asyncio.run(main())


def test_driver_gets_the_pod_info_that_its_csidriver_requests(root, tmp_path):
    async def main():
        api = Api(
            podInfoOnMount=True,
            requiresRepublish=True,
            tokenRequests=[{"audience": "vault"}],
            volumeLifecycleModes=["Ephemeral"],
        )
        node = Node(root, StrictDriver(tmp_path / "data"), api)
        pod = user(volumes=[{"name": "v", "csi": {"driver": NAME, "volumeAttributes": {"a": "b"}}}])
        await node.volumes.set_up(pod, {})
        await node.volumes.set_up(pod, {}, is_refresh=True)  # with new tokens, if they have changed
        assert calls(node.driver) == ["PublishVolume", "PublishVolume"]
        context = dict(node.driver.made(csi.NodePublishVolumeRequest)[0].volume_context)
        assert json.loads(context.pop("csi.storage.k8s.io/serviceAccount.tokens"))["vault"]["token"] == "t"
        assert context == {
            "a": "b",
            "csi.storage.k8s.io/pod.name": "web",
            "csi.storage.k8s.io/pod.namespace": "default",
            "csi.storage.k8s.io/pod.uid": "u1",
            "csi.storage.k8s.io/serviceAccount.name": "",
            "csi.storage.k8s.io/ephemeral": "true",
        }
        with pytest.raises(CsiDriverError, match='volume mode "Persistent" not supported by driver'):
            await node.volumes.set_up(user("u2"), {"v": behind()})
        await node.volumes.release("u1")
        assert node.files() == []

    asyncio.run(main())


@pytest.mark.parametrize(
    ("policy", "spec", "is_given"),
    [
        ("ReadWriteOnceWithFSType", {}, True),
        ("ReadWriteOnceWithFSType", {"csi": {"fsType": ""}}, False),
        ("ReadWriteOnceWithFSType", {"accessModes": ["ReadWriteMany"]}, False),
        ("File", {"accessModes": ["ReadWriteMany"]}, True),
        ("None", {}, False),
        (None, {"accessModes": ["ReadWriteOncePod"]}, True),
        (None, {"accessModes": ["ReadWriteMany", "ReadWriteOnce"]}, True),
        (None, {"csi": {"fsType": ""}}, False),
        ("File", {"csi": {"fsType": ""}}, True),
    ],
)
def test_fs_group_is_applied_by_the_policy_of_the_driver(root, tmp_path, policy, spec, is_given):
    async def main():
        node = Node(root, StrictDriver(tmp_path / "data"), Api(fsGroupPolicy=policy))
        data = tmp_path / "data/h-pv-1"
        data.mkdir(mode=0o700)
        (data / "file").touch(0o600)
        (data / "link").symlink_to("/nonesuch")
        pod = user(securityContext={"fsGroup": os.getgid()})
        await node.volumes.set_up(pod, {"v": behind(**spec)})
        modes = [path.stat().st_mode & 0o7777 for path in (data, data / "file")]
        assert modes == ([0o2770, 0o660] if is_given else [0o700, 0o600])

    asyncio.run(main())


@pytest.mark.parametrize("group", [0, 4711])
def test_driver_with_volume_mount_group_support_gets_the_fs_group(root, tmp_path, group):
    async def main():
        node = Node(root, StrictDriver(tmp_path / "data", (ABILITIES.VOLUME_MOUNT_GROUP,)))
        await node.volumes.set_up(user(securityContext={"fsGroup": group}), {"v": behind()})
        [request] = node.driver.made(csi.NodePublishVolumeRequest)
        assert request.volume_capability.mount.volume_mount_group == str(group)

    asyncio.run(main())


def test_unregistered_driver_is_retried_and_mount_errors_include_the_driver_message(root, tmp_path):
    async def main():
        node = Node(
            root, StrictDriver(tmp_path / "data", dies_at=2, death=CsiConnectionError("INVALID_ARGUMENT", "no"))
        )
        said = 'MountVolume.MountDevice failed for volume "pv-1" : rpc error: code = InvalidArgument desc = no'
        with pytest.raises(CsiDriverError, match=said) as raised:
            await node.volumes.set_up(user(), {"v": behind()})
        assert not raised.value.is_passing
        elsewhere = behind(csi={"driver": "gone.example.com"})
        with pytest.raises(CsiDriverError, match="not found in the list of registered CSI drivers") as raised:
            await node.volumes.set_up(user(), {"v": elsewhere})
        assert raised.value.is_passing

    asyncio.run(main())


def test_container_mount_uses_the_csi_publish_path(root, tmp_path):
    async def main():
        node = Node(root, StrictDriver(tmp_path / "data"))
        mounted = {"name": "c", "image": "i", "volumeMounts": [{"name": "v", "mountPath": "/data"}]}
        pod, found = user(containers=[mounted]), behind()
        await node.volumes.set_up(pod, {"v": found})
        home = root / "pods/u1"
        volumes.set_up(home, pod, {}, {}, ADDRESSES, {"v": found.volume})
        [mount] = volumes.container_mounts(home, pod, pod.spec.containers[0], {})
        assert mount.host_path == f"{home}/volumes/kubernetes.io~csi/pv-1/mount"

    asyncio.run(main())


@pytest.mark.parametrize(
    ("driver", "mode", "policy", "label"),
    [
        ({"seLinuxMount": True}, "ReadWriteOncePod", None, "system_u:object_r:container_file_t:s0:c1,c2"),
        ({"seLinuxMount": True}, "ReadWriteOncePod", "Recursive", ""),
        ({"seLinuxMount": True}, "ReadWriteOnce", None, ""),
        ({}, "ReadWriteOncePod", None, ""),
    ],
)
def test_read_write_once_pod_volume_gets_an_selinux_mount_label_if_the_driver_supports_it(driver, mode, policy, label):
    about = msgspec.convert({"metadata": {"name": NAME}, "spec": driver}, CSIDriver)
    mounted = {"name": "c", "volumeMounts": [{"name": "v", "mountPath": "/data"}]}
    security = {"seLinuxOptions": {"level": "s0:c1,c2"}, "seLinuxChangePolicy": policy}
    pod = user(containers=[mounted], securityContext=security)
    source = sources.csi_volume_source(pod, pod.spec.volumes[0], behind(accessModes=[mode]).volume)
    assert sources.selinux_label(pod, "v", source, about) == label


@pytest.mark.skipif(os.geteuid() != 0 or not kernel.may_mount(), reason="needs root")
def test_driver_mounts_do_not_count_as_node_disk_usage(tmp_path):
    (tmp_path / "mount").mkdir()
    kernel.mount("tmpfs", tmp_path / "mount", "tmpfs")
    try:
        for place in ("mount/large", "small"):
            (tmp_path / place).touch()
        assert [path.name for path in stat_tree(tmp_path)] == ["small"]
    finally:
        kernel.unmount(tmp_path / "mount")


@pytest.mark.parametrize("is_inline", [False, True])
def test_read_only_volume_is_published_so_and_neither_expanded_nor_given_to_the_fs_group(root, tmp_path, is_inline):
    api = Api(fsGroupPolicy="File", attachRequired=is_inline, volumeLifecycleModes=["Persistent", "Ephemeral"])
    node = Node(root, StrictDriver(tmp_path / "data"), api)
    source = {"csi" if is_inline else "persistentVolumeClaim": {"driver": NAME, "claimName": "c", "readOnly": True}}
    pod = user(volumes=[{"name": "v"} | source], securityContext={"fsGroup": os.getgid()})
    asyncio.run(node.volumes.set_up(pod, {} if is_inline else {"v": behind(size="2Gi")}))
    [request] = node.driver.made(csi.NodePublishVolumeRequest)
    assert request.readonly and not node.driver.sizes and not node.volumes.attachments.volumes_in_use()
    assert not Path(request.target_path).stat().st_mode & 0o2000


def test_each_call_gets_its_own_secret_and_the_mount_options(root, tmp_path):
    node = Node(root, StrictDriver(tmp_path / "data"))
    steps = ("Stage", "Publish", "Expand")
    node.api.objects |= {("secrets", step): {"data": {step: "eA=="}} for step in steps}
    secrets = {f"node{step}SecretRef": {"name": step, "namespace": "d"} for step in steps}
    asyncio.run(node.volumes.set_up(user(), {"v": behind(size="2Gi", csi=secrets, mountOptions=["noatime"])}))
    for step in steps:
        [request] = node.driver.made(getattr(csi, f"Node{step}VolumeRequest"))
        assert (dict(request.secrets), request.volume_capability.mount.mount_flags) == ({step: "x"}, ["noatime"])
