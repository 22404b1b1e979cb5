"""What minik8s needs from the operating system: Linux, and calls that only some builds of Python have."""
