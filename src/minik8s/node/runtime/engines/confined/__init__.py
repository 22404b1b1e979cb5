"""The fallback of the engine `process` without user namespaces: runs only the image `any`, and without volumes.

engine      starts and ends containers       limits          what is refused, and what stays open
bundle      the files of a container         system_calls    the calls that Landlock cannot judge
start       confines a program, and runs it
"""
