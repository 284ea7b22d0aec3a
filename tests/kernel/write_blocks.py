"""`write_blocks.py DEVICE`: write to each object of an RBD image in turn, and print the seconds of each write."""

import itertools
import mmap
import os
import sys
import time

OBJECT_SIZE = 4 << 20


def main(device):
    disk, block = os.open(device, os.O_WRONLY | os.O_DIRECT | os.O_DSYNC), mmap.mmap(-1, 4096)
    block.write(os.urandom(len(block)))
    for offset in itertools.cycle(range(0, os.lseek(disk, 0, os.SEEK_END), OBJECT_SIZE)):
        began = time.monotonic()
        os.pwrite(disk, block, offset)
        print(f"{time.monotonic() - began:.2f}", flush=True)
        time.sleep(0.1)


if __name__ == "__main__":
    main(sys.argv[1])
