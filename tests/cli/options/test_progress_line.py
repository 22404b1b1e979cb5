import os
import sys
import threading

from minik8s.cli.options.progress_line import progress_line


def test_terminal_gets_the_progress_while_the_work_blocks_and_then_an_empty_line(monkeypatch):
    screen, terminal = os.openpty()
    described = threading.Event()
    with os.fdopen(terminal, "w") as stream, os.fdopen(screen, "rb", buffering=0) as output:
        monkeypatch.setattr(sys, "stderr", stream)
        with progress_line(lambda: described.set() or "3 of 7"):
            described.wait()
        print("end", end="", file=stream, flush=True)
        shown = b""
        while not shown.endswith(b"end"):
            shown += output.read(4096)
    assert shown.endswith(b"3 of 7\r\r\x1b[Kend")


def test_pipe_gets_no_progress(capsys):
    with progress_line(lambda: "3 of 7"):
        pass
    assert capsys.readouterr().err == ""
