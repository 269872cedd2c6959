"""Runs pgbench on new databases, and measures what the servers use for a transaction. Both sync each commit."""

import re
from contextlib import ExitStack
from itertools import product
from pathlib import Path
from threading import Timer

from . import BenchmarkError, progress
from .options import Options
from .report import Results
from .systems import Orrery, Postgres, Server, postgres_tool, run
from .usage import Meter, Usage, median

TOTALS = """SELECT (SELECT sum(abalance) FROM pgbench_accounts), (SELECT sum(tbalance) FROM pgbench_tellers),
    (SELECT sum(bbalance) FROM pgbench_branches), (SELECT sum(delta) FROM pgbench_history)"""


def benchmark(options: Options, scratch: Path) -> Results:
    peers = [Postgres] if Postgres.name in options.beside else []
    results = Results("script, clients, protocol", "µs", [peer.name for peer in peers])
    with ExitStack() as stack:
        servers = [kind(scratch / kind.name, options, stack) for kind in (Orrery, *peers)]
        for server in servers:
            progress(f"{server.name}: loading the tables of pgbench")
            pgbench(server, "--initialize", "--init-steps=dtpg", f"--scale={options.pgbench_scale}")
            server.analyze()
        for script, clients, protocol in product(["select-only", "tpcb-like"], [1, 16], ["simple", "prepared"]):
            flags = [
                f"--builtin={script}",
                f"--client={clients}",
                f"--protocol={protocol}",
                f"--time={options.seconds}",
            ]
            runs: dict[str, list[Usage]] = {server.name: [] for server in servers}
            # In turns, so that other work on the machine disturbs both alike.
            for server in servers * options.runs:
                runs[server.name].append(measure(server, flags))
            results.add(f"{script}, {clients}, {protocol}", {name: median(usages) for name, usages in runs.items()})
        for server in servers:
            [totals] = server.execute(TOTALS)
            if len(set(totals)) > 1:
                results.problems.append(f"the four tables of pgbench have different totals on {server.name}: {totals}")
    return results


def pgbench(server: Server, *flags: str) -> str:
    return run([postgres_tool("pgbench"), *flags, server.address])


def measure(server: Server, flags: list[str]) -> Usage:
    meter = Meter(server.pid)
    # PostgreSQL's processes end with their clients.
    near_end = Timer(0.9 * server.options.seconds, meter.note_peak)
    near_end.start()
    try:
        output = pgbench(server, "--no-vacuum", *flags)
    finally:
        near_end.cancel()
    usage = meter.read()
    done = re.search(r"actually processed: ([1-9]\d*)\nnumber of failed transactions: 0 ", output)
    if not done:
        raise BenchmarkError(f"transactions have failed on {server.name}:\n{output}")
    return usage.per(int(done[1]))
