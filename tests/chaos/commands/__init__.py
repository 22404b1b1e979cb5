"""Disturbs each command that changes a cluster, and checks that the trouble stays there: `scripts/chaos commands`.

    catalog ─ a case ─▶ trials: refused, killed, Ctrl-C, full disk, twice ─▶ home: is all that is foreign unchanged?
                                                                          └▶ does the command succeed now?

A step is a line of the source that writes, deletes, locks, connects or starts a program. Python's audit hooks report
the steps, so a new one is tried without being listed.
"""
