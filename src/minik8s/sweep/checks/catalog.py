"""The checks that need nothing but one undisturbed run. Each is a file with its record and a function `find`."""

from minik8s.sweep.checks import left_objects, repeated_items, unknown_fields

RUN_CHECKS = (
    repeated_items,
    unknown_fields,
    left_objects,
)
