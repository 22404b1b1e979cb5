"""The tour of `scripts/test --machine`, in a virtual machine with a stock Debian."""
