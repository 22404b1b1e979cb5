"""A program that goes on without its main thread, as servers in C do that call pthread_exit in `main`."""

_PROGRAM = """
import ctypes, os, threading, time
def work():
    while ") Z " not in open("/proc/self/stat").read():
        os.sched_yield()
    {statements}
threading.Thread(target=work).start()
ctypes.CDLL(None).pthread_exit(0)
"""


def after_main_thread(statements: str) -> str:
    """Returns a Python program that runs one line when /proc shows its process as a zombie."""
    return _PROGRAM.format(statements=statements)
