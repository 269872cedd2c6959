"""The command line."""

import argparse
import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

QUERIES = [str(number) for number in range(1, 23)]
PEERS = ["postgres", "duckdb"]
FEWEST_ORDERS = 1000


@dataclass(frozen=True)
class Options:
    orrery: Path
    only: str | None
    beside: list[str]
    keep: Path | None
    pool: int
    work_mem: int
    runs: int
    json: bool
    scale: float
    queries: list[str]
    threads: int
    time_limit: float
    analyze: bool
    counts: Path | None
    renew: bool
    seconds: int
    pgbench_scale: int
    orders: int


def positive(kind: Callable[[str], float]) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not 0 < kind(text) < math.inf:
            raise argparse.ArgumentTypeError(f"{text} is not a positive number")
        return kind(text)

    return number


def some_of(known: Iterable[str]) -> Callable[[str], list[str]]:
    def parse_list(text: str) -> list[str]:
        chosen = [] if text == "none" else text.split(",")
        for name in chosen:
            if name not in known:
                raise argparse.ArgumentTypeError(f"there is no {name!r}; choose from {','.join(known)}, or none")
        return [name for name in known if name in chosen]

    return parse_list


def parse() -> Options:
    parser = argparse.ArgumentParser(
        prog="tools/bench/compare",
        description="Runs TPC-H, pgbench and everyday queries in `orrery serve`, beside PostgreSQL 15 and DuckDB.",
        epilog="The exit code is 1 if a query fails, or if answers or counts differ, and 2 if the run cannot go on.",
    )
    count, amount = positive(int), positive(float)
    add = parser.add_argument
    add("orrery", type=Path, help="the program, such as target/release/orrery")
    add("--only", choices=["tpch", "pgbench", "everyday"], help="run one of the three benchmarks")
    add("--beside", type=some_of(PEERS), default=PEERS, metavar="LIST", help="postgres, duckdb, both (default) or none")
    add("--keep", type=Path, metavar="FOLDER", help="keep the databases of TPC-H here, and use those that are here")
    add("--pool", type=count, default=2048, metavar="MIB", help="pool_size and shared_buffers (%(default)s)")
    add(
        "--work-mem", type=count, default=256, metavar="MIB", help="work_mem (%(default)s); DuckDB gets it and the pool"
    )
    add("--runs", type=count, default=3, metavar="N", help="report the median of so many runs (%(default)s)")
    add("--json", action="store_true", help="print JSON instead of tables")
    add = parser.add_argument_group("TPC-H").add_argument
    add("--scale", type=amount, default=0.1, help="1 has six million line items (%(default)s)")
    add("--queries", type=some_of(QUERIES), default=QUERIES, metavar="LIST", help="such as 1,6,9; none only loads")
    add("--threads", type=count, default=1, metavar="N", help="the threads of a query (%(default)s)")
    add("--time-limit", type=amount, default=300, metavar="SECONDS", help="for one query (%(default)s)")
    add("--analyze", action="store_true", help="renew the statistics of Orrery's kept database first")
    add("--counts", type=Path, metavar="FILE", help="compare the rows and pages that Orrery touches with this file")
    add("--renew", action="store_true", help="write the file of --counts instead")
    add = parser.add_argument_group("pgbench").add_argument
    add("--seconds", type=count, default=5, help="the length of a run (%(default)s)")
    add("--pgbench-scale", type=count, default=16, metavar="N", help="1 has 100,000 accounts (%(default)s)")
    add = parser.add_argument_group("everyday queries").add_argument
    add("--orders", type=count, default=500_000, metavar="N", help="the rows of the larger table (%(default)s)")
    options = Options(**vars(parser.parse_args()))
    if not options.orrery.is_file():
        parser.error(f"there is no program {options.orrery}; build it with `cargo build --release -p cli`")
    if options.renew and (not options.counts or options.queries != QUERIES):
        parser.error("--renew needs --counts, and all queries")
    if options.counts and options.only not in {None, "tpch"}:
        parser.error(f"--counts needs TPC-H; leave out --only {options.only}")
    if options.orders < FEWEST_ORDERS:
        parser.error(f"--orders must be at least {FEWEST_ORDERS}")
    return options
