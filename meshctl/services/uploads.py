"""Read files on the controller for an upload to a host."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from pathlib import Path


async def file_blocks(files: Sequence[Path]) -> AsyncIterator[bytes]:
    """Yield the files in small blocks. A single large write would delay the renewal of the cluster lock."""
    for path in files:
        with path.open("rb") as file:
            while block := await asyncio.to_thread(file.read, 1 << 20):
                yield block
