"""Shell scripts that take the place of a host's programs."""

import os

PATH_WITH_SBIN = "/usr/sbin:/usr/bin:/sbin:/bin"


def install_stand_ins(directory, scripts, path=os.defpath):
    """Write a program for each name and script, and return an environment whose PATH has them before `path`."""
    for name, script in scripts.items():
        (directory / name).write_text(f"#!/bin/sh\n{script}\n")
        (directory / name).chmod(0o755)
    return {"PATH": f"{directory}:{path}"}
