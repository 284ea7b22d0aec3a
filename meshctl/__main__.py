"""`python -m meshctl` and the console script."""

import gc
import os
import sys


def main() -> None:
    """Run the command line and exit with its code."""
    gc.set_threshold(400_000)  # a plan makes 210,000 objects, nearly all of modules, and one look at them takes 0.1 s
    from meshctl.cli.main import run  # noqa: PLC0415  (imports happen where they are needed)

    code = run(sys.argv[1:])
    gc.freeze()  # else Python looks for garbage in every module before it ends: 0.2 s after a bootstrap
    for stream in filter(None, (sys.stdout, sys.stderr)):  # `>&-` leaves None
        try:
            stream.flush()
        except OSError:  # nobody reads any more: Python would complain about it, and exit with 120
            os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
    sys.exit(code)


if __name__ == "__main__":
    main()
