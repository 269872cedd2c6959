"""Runs the short queries of applications, such as pages, prefixes, lists and subqueries. None is prepared."""

import json
import re
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

from . import answers, progress
from .options import Options
from .report import Results
from .systems import SQL_ERRORS, Orrery, Postgres, Rows, Server
from .usage import Meter, Usage, median

SQL = Path(__file__).parent.parent / "everyday"
# A query is repeated for about so long, because a clock of CPU time cannot tell much about a single short one.
SECONDS_OF_RUN = 0.05


@dataclass(frozen=True)
class Query:
    name: str
    sql: str
    parameters: list[object] | None


def read_queries(orders: int) -> list[Query]:
    # Like the order with this id in tables.sql.
    def pair(order: int) -> str:
        placed = datetime.fromisoformat("2024-01-01") + timedelta(minutes=order // 3)
        return f"({1 + order * 7919 % (orders // 10)}, '{placed}')"

    text = (SQL / "queries.sql").read_text()
    found = re.findall(r"\n\n-- ([^\n[]+)(?: (\[.*\]))?\n([^;]+);", text)
    numbers, pairs = ", ".join(map(str, range(0, 35_000, 7))), ", ".join(map(pair, range(1, 10_000, 20)))
    return [
        Query(name, sql.replace("{list}", numbers).replace("{pairs}", pairs), json.loads(values) if values else None)
        for name, values, sql in found
    ]


def benchmark(options: Options, scratch: Path) -> Results:
    kinds: list[type[Server]] = [Orrery, Postgres] if Postgres.name in options.beside else [Orrery]
    results = Results("query", "µs", [kind.name for kind in kinds[1:]])
    with ExitStack() as stack:
        servers = [kind(scratch / f"everyday-{kind.name}", options, stack) for kind in kinds]
        for server in servers:
            progress(f"{server.name}: loading {options.orders:,} orders")
            for statement in (SQL / "tables.sql").read_text().split(";\n")[:-1]:
                server.execute(statement.replace("{orders}", str(options.orders)))
            server.analyze()
            server.limit_queries()
        for query in read_queries(options.orders):
            compare(query, servers, options.runs, results)
    return results


def compare(query: Query, servers: list[Server], runs: int, results: Results) -> None:
    usages: dict[str, Usage] = {}
    answered: list[Rows] = []
    for server in servers:
        try:
            usages[server.name], rows = measure(server, query, runs)
            answered.append(rows)
        except SQL_ERRORS as error:
            results.problems.append(f"`{query.name}` has failed on {server.name}: {error}")
    if len(answered) > 1 and (difference := answers.difference(*answered)):
        results.problems.append(f"`{query.name}` differs between the servers: {difference}")
    results.add(query.name, usages)


def measure(server: Server, query: Query, runs: int) -> tuple[Usage, Rows]:
    def run(times: int) -> tuple[Usage, Rows]:
        meter = Meter(server.pid)
        for _ in range(times):
            rows = server.connection.execute(query.sql, query.parameters).fetchall()
        return meter.read().per(times), rows

    first, rows = run(1)
    times = max(1, round(SECONDS_OF_RUN / first.wall_seconds))
    return median([run(times)[0] for _ in range(runs)]), rows
