"""Loads the data of TPC-H, and runs its queries one at a time. This is not the audited run of the TPC."""

import re
import shutil
import sys
from contextlib import ExitStack
from pathlib import Path

from . import answers, counts, progress
from .options import Options
from .report import Results
from .systems import SQL_ERRORS, DuckDb, Orrery, Postgres, Rows, Server, System, run
from .usage import Meter, Usage, median

SQL = Path(__file__).parent.parent / "tpch"
PEERS: dict[str, type[System]] = {"postgres": Postgres, "duckdb": DuckDb}
# The queries whose order has ties at the usual scales, with the column of their ORDER BY.
TIES = {"11": 1}


def benchmark(options: Options, databases: Path, scratch: Path) -> Results:
    folder = databases / f"tpch-{options.scale:g}"
    peers = [PEERS[name] for name in options.beside]
    load(Orrery, folder / Orrery.name, scratch / "csv", options)
    for kind in peers:
        load(kind, folder / kind.name, scratch / "csv", options)
    queries = dict(re.findall(r"^-- (\d+)\n([^;]+);", (SQL / "queries.sql").read_text(), re.MULTILINE))
    results = Results("query", "ms", options.beside)
    with ExitStack() as stack:
        orrery = Orrery(folder / Orrery.name, options, stack)
        systems = [orrery, *(kind(folder / kind.name, options, stack) for kind in peers)]
        if options.analyze:
            orrery.analyze()
        for system in systems:
            system.limit_queries()
        for number in options.queries:
            compare(number, queries[number], systems, options.runs, results)
        if options.counts and not results.problems:
            found = {number: counts.count(orrery, queries[number]) for number in options.queries}
            results.problems += counts.check(found, options.counts, options)
    return results


def load(kind: type[System], folder: Path, csv: Path, options: Options) -> None:
    """Does nothing if an earlier run has completed a load with the same schema."""
    tables, indexes = (SQL / "tables.sql").read_text(), (SQL / "indexes.sql").read_text()
    loaded = folder / "loaded.sql"
    if loaded.exists() and loaded.read_text() == tables + indexes:
        return
    if folder.exists():
        shutil.rmtree(folder)
    if not csv.exists():
        run([Path(sys.executable).with_name("tpchgen-cli"), "csv", "-s", str(options.scale), "--output-dir", csv])
    with ExitStack() as stack:
        system = kind(folder, options, stack)
        system.execute(tables)
        for table in re.findall(r"CREATE TABLE (\w+)", tables):
            progress(f"{kind.name}: loading {table}")
            system.copy(table, csv / f"{table}.csv")
        progress(f"{kind.name}: indexes and statistics")
        # DuckDB joins without indexes.
        if isinstance(system, Server):
            for index in re.findall(r"CREATE INDEX[^;]+", indexes):
                system.execute(index)
        system.analyze()
    loaded.write_text(tables + indexes)


def compare(number: str, sql: str, systems: list[System], runs: int, results: Results) -> None:
    usages: dict[str, Usage] = {}
    own: Rows | None = None
    for system in systems:
        try:
            usages[system.name], rows = measure(system, sql, runs)
        except SQL_ERRORS as error:
            results.problems.append(f"query {number} has failed on {system.name}: {error}")
            continue
        if number in TIES:
            rows = answers.break_ties(rows, TIES[number])
        if isinstance(system, Orrery):
            own = rows
        elif own is not None and (difference := answers.difference(own, rows)):
            results.problems.append(f"query {number} differs between orrery and {system.name}: {difference}")
    results.add(number, usages)


def measure(system: System, sql: str, runs: int) -> tuple[Usage, Rows]:
    usages = []
    for _ in range(runs):
        meter = Meter(system.pid)
        rows = system.execute(sql)
        usages.append(meter.read())
    return median(usages), rows
