"""The number of connections that may wait in the kernel until a server accepts them."""

BACKLOG = 1024  # Some builds of Python have only 128 as socket.SOMAXCONN.
