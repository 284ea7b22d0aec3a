"""The entry point for `python -m meshctl` and the `meshctl` command."""

import gc
import io
import locale
import os
import sys
from contextlib import suppress


def use_utf8_for_files() -> None:
    """Make UTF-8 the default encoding of files and of other programs' output, whatever the locale is.

    File names and the terminal keep the locale's encoding. A character that the terminal lacks is printed as an escape.
    """
    if sys.flags.utf8_mode or locale.getencoding().upper() == "UTF-8":
        return
    with suppress(locale.Error):  # Without this locale, files with only ASCII still work.
        locale.setlocale(locale.LC_CTYPE, "C.UTF-8")
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")


def main() -> None:
    """Run the command line and exit with its code."""
    # Avoid garbage collection: a plan creates 210,000 objects, mostly by imports, and scanning them takes 0.1 s.
    gc.set_threshold(400_000)
    use_utf8_for_files()
    from meshctl.cli.main import run  # noqa: PLC0415  (imports happen where they are needed)

    code = run(sys.argv[1:])
    gc.freeze()  # Skip the garbage collection at exit, which takes 0.2 s after a bootstrap.
    for stream in filter(None, (sys.stdout, sys.stderr)):  # `>&-` leaves None
        try:
            stream.flush()
        except OSError:  # The reader closed the pipe. Python would print an error and exit with 120.
            os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
    sys.exit(code)


if __name__ == "__main__":
    main()
