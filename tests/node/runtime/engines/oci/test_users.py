"""Names and numbers of users, against an image's files."""

import pytest

from minik8s.node.runtime.engines.oci.users import ProcessUser, requested_user, resolve_user
from minik8s.node.runtime.errors import CriCallError
from minik8s.wire.cri.api_pb2 import Int64Value, LinuxContainerSecurityContext

PASSWD = "root:x:0:0:root:/root:/bin/sh\n# a comment\nbroken:x\napp:x:1000:1001::/home/app:/bin/sh\n"
GROUP = "root:x:0:\napp:x:1001:\nlog:x:4:syslog,app\nempty:x:9\n"


@pytest.mark.parametrize(
    ("user", "expected"),
    [
        ("0", ProcessUser(0, 0, [0])),
        ("app", ProcessUser(1000, 1001, [1001, 4])),
        ("1000", ProcessUser(1000, 1001, [1001, 4])),
        ("app:log", ProcessUser(1000, 4, [4])),
        ("1000:77", ProcessUser(1000, 77, [77, 4])),
        ("555", ProcessUser(555, 0, [0])),
        ("555:app", ProcessUser(555, 1001, [1001])),
    ],
)
def test_user_name_or_uid_is_resolved_from_passwd_and_group_files(user, expected):
    assert resolve_user(user, PASSWD, GROUP) == expected


def test_supplemental_groups_merge_with_image_groups_unless_the_policy_is_strict():
    assert resolve_user("app", PASSWD, GROUP, [7, 4]).groups == [1001, 4, 7]
    assert resolve_user("app", PASSWD, GROUP, [7], is_strict=True).groups == [1001, 7]


def test_image_without_etc_passwd_uses_numeric_uid_and_gid():
    assert resolve_user("1000:5", "", "") == ProcessUser(1000, 5, [5])


@pytest.mark.parametrize(
    ("user", "message"),
    [("nobody", "unable to find user nobody"), ("app:none", "unable to find group none"), ("-1", "find user -1")],
)
def test_unknown_user_name_is_reported(user, message):
    with pytest.raises(CriCallError, match=message):
        resolve_user(user, PASSWD, GROUP)


def test_run_as_user_overrides_the_image_user():
    number = Int64Value(value=5)
    context = LinuxContainerSecurityContext
    assert requested_user(context(), "") == "0"
    assert requested_user(context(), "app:log") == "app:log"
    assert requested_user(context(run_as_user=Int64Value(value=0)), "app") == "0"
    assert requested_user(context(run_as_username="x", run_as_group=number), "app") == "x:5"
    with pytest.raises(CriCallError, match="user group 5 is specified without user"):
        requested_user(context(run_as_group=number), "app")


@pytest.mark.parametrize("passwd", ["1000:x:0:0::/:/bin/sh\n", "app:x:1000:none\n"])
def test_image_cannot_give_a_numeric_user_another_uid_or_its_groups(passwd):
    assert resolve_user("1000:7", passwd, "disk:x:6:1000\n") == ProcessUser(1000, 7, [7])
