"""A log of numbers. Its writer has the mistake that the argument names, and `check` judges it."""

import contextlib
import mmap
import os
import sys

mode = sys.argv[1]
file = os.open("db/log", os.O_RDWR | os.O_CREAT)
if mode.startswith("check"):
    data = os.read(file, 1 << 16)
    if mode == "check-and-rewrite":
        os.ftruncate(file, 0)
        os.pwrite(file, data, 0)
        os.fsync(file)
    sys.exit(0 if all(int(line) in data for line in sys.stdin) else 10)

if mode.startswith("maps"):
    os.ftruncate(file, 4096)
    mapping = mmap.mmap(file, 0)
for number in range(1, 7):
    if mode.startswith("maps"):
        mapping[512 * number] = number
        if mode == "maps":
            mapping.flush()
    else:
        with contextlib.suppress(*[OSError] if mode == "ignores-errors" else []):
            os.pwrite(file, bytes([number]), 512 * number)
        try:
            os.fsync(file)
        except OSError:
            if mode != "repeats-sync":
                raise
            os.fsync(file)
    print(number, flush=True)
