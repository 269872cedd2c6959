"""Runs TPC-H and pgbench on Orrery and on other databases. `bench/compare` starts it."""

import sys


class BenchmarkError(Exception):
    """A reason why the run cannot go on."""


def progress(message: str) -> None:
    print(message, file=sys.stderr, flush=True)
