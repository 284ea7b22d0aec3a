"""Start the worker from the zip archive in the first line of standard input, so that nothing has to be installed."""

import base64
import importlib
import os
import sys
import tempfile

if __name__ == "__main__":
    with tempfile.NamedTemporaryFile(dir=os.environ.get("TMPDIR")) as archive:
        archive.write(base64.b64decode(sys.stdin.buffer.readline()))
        archive.flush()
        sys.path.insert(0, archive.name)
        dispatcher = importlib.import_module("worker.dispatcher")
        del sys.path[0]
    dispatcher.main()
