"""The tour of `scripts/test --machine`, in virtual machines that are made of Debian's packages."""
