"""The exit codes that all commands share."""

INTERRUPTED = 130  # as shells report a program that Ctrl-C has ended
