# Written by scripts/gen-stubs. Do not edit.
