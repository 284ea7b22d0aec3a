"""Build images of Debian for guests, and keep them until their recipe changes."""

import asyncio
import hashlib
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

from meshctl.lab.image.build import mmdebstrap
from meshctl.lab.names import IMAGES
from meshctl.lab.releases import NEWEST


def cached_image(name, packages, hook, script, files=None):
    """Return the path of an image. `script` makes `image.tar` from the installed `rootfs` and the `files` beside it."""
    digest = hashlib.sha256(repr((NEWEST, packages, hook, script, files)).encode()).hexdigest()[:16]
    final = IMAGES / f"{name}-{digest}.tar"
    if not final.exists():
        IMAGES.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=IMAGES) as temporary:
            scratch = Path(temporary)
            options = ["--variant=minbase", f"--include={','.join(packages)}", f"--customize-hook={hook}"]
            asyncio.run(mmdebstrap(NEWEST, str(scratch / "rootfs"), options, scratch))
            for path, text in (files or {}).items():
                (scratch / path).parent.mkdir(exist_ok=True)
                (scratch / path).write_text(text)
            subprocess.run(["sh", "-c", script], cwd=scratch, check=True, timeout=600)
            (scratch / "image.tar").rename(final)
    return final
