"""The directories in which programs are looked up, on this machine and in images."""

SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
"""Where this machine has programs such as ip, nft and runc. A user's PATH often lacks those with `sbin`."""

IMAGE_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
"""The PATH of a container whose image sets none, as with containerd."""
