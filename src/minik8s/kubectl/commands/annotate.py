"""`kubectl annotate`: sets and removes annotations of objects."""

from minik8s.kubectl import metadata_edits

COMMAND = metadata_edits.build_metadata_edit_command(
    "annotate [--overwrite] (-f FILENAME | TYPE NAME) KEY_1=VAL_1 ... KEY_N=VAL_N",
    "annotations",
    lambda before, after, overwrite: "annotated",
    "--overwrite is false but found the following declared annotation(s): ",
)
