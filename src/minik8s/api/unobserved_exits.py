"""The words by which clients recognize a container that ended while our runtime was not there to see it."""

HOST_RESTARTED = "the program's end was not observed: the host restarted"
"""The message of its terminated state. The program is not to blame for it."""
