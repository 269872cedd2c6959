"""Runs TPC-H and pgbench on Orrery and on other databases. `tools/bench/compare` starts it."""

import sys


class BenchmarkError(Exception):
    """A reason why the run cannot go on."""


def progress(message: str) -> None:
    print(message, file=sys.stderr, flush=True)
