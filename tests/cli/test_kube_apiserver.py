"""The command line of kube-apiserver as ours."""

import sys

import pytest

from minik8s.cli.kube_apiserver import command, main, translate_arguments


@pytest.mark.parametrize(
    ("args", "ours", "idle"),
    [
        (["--secure-port=1"], ["--secure-port=1"], []),
        (["--cert-dir=/c"], ["--tls-cert-file=/c/apiserver.crt", "--tls-private-key-file=/c/apiserver.key"], []),
        (
            ["--tls-cert-file=/own", "--cert-dir=/c"],
            ["--tls-cert-file=/c/apiserver.crt", "--tls-private-key-file=/c/apiserver.key", "--tls-cert-file=/own"],
            [],
        ),
        (["--allow-privileged=true"], [], []),
        (["--allow-privileged=false"], ["--allow-privileged=false"], []),
        (["--feature-gates=A=true", "-v=4"], ["--feature-gates=A=true"], ["v"]),
        (["--a-switch=true", "--a-switch=false"], ["--a-switch"], []),
        (["--secure-port", "1", "--vmodule", "a=1", "-v", "4"], ["--secure-port=1"], ["vmodule", "v"]),
        (["--unheard-of=1"], ["--unheard-of=1"], []),
    ],
)
def test_kube_apiserver_flags_are_translated_to_minik8s_apiserver_flags(
    args: list[str], ours: list[str], idle: list[str]
) -> None:
    assert translate_arguments(args, {"a-switch"}) == ([*ours, "--grpc-port=0"], idle)


def test_client_ca_flag_is_optional_for_envtest() -> None:
    args = ["--etcd-servers=http://127.0.0.1:1", f"--tls-cert-file={__file__}", f"--tls-private-key-file={__file__}"]
    assert command.make_context("kube-apiserver", args).params["client_ca_file"] is None


def test_help_lists_the_flags_that_envtest_looks_for(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys, "argv", ["kube-apiserver", "--help"])
    with pytest.raises(SystemExit) as end:
        main()
    assert end.value.code == 0, "envtest starts nothing after another one"
    shown = capsys.readouterr().out
    assert "--secure-port" in shown
    assert "--insecure-port" not in shown, "envtest would give it"


@pytest.mark.parametrize(
    ("flag", "message"),
    [
        ("--etcd-prefix=/two", "only /registry"),
        ("--feature-gates=WatchList=false", "WatchList is always on"),
        ("--runtime-config=batch/v1/cronjobs=false", "batch/v1/cronjobs is served"),
        ("--runtime-config=api/all=false,v1", "api/all is served"),
        ("--runtime-config=batch/v1beta1", "batch/v1beta1 is not served"),
        ("--runtime-config=v1=perhaps", "use true or false"),
    ],
)
def test_flag_that_would_not_have_its_effect_is_refused(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], flag: str, message: str
) -> None:
    files = [f"--tls-cert-file={__file__}", f"--tls-private-key-file={__file__}"]
    monkeypatch.setattr(sys, "argv", ["kube-apiserver", "--etcd-servers=http://127.0.0.1:1", *files, flag])
    with pytest.raises(SystemExit):
        main()
    assert message in capsys.readouterr().err
