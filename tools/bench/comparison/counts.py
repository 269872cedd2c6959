"""Counts the work of Orrery's queries, so that a regression shows without a clock.

The rows that operators hand on tell of a worse plan. The pages tell of rows that a scan reads and drops.
"""

import json
import re
from pathlib import Path

from . import BenchmarkError
from .options import Options
from .systems import Orrery

TOLERANCE = 0.15
# Small counts of pages depend on where the tree has split.
SLACK = 50

Counts = dict[str, dict[str, int]]


def count(orrery: Orrery, sql: str) -> dict[str, int]:
    before = orrery.pages_touched()
    plan = "\n".join(str(line) for (line,) in orrery.execute(f"EXPLAIN ANALYZE {sql}"))
    rows = re.findall(r"\(rows (\d+)", plan)
    if not rows:
        raise BenchmarkError(f"this plan has no counts of rows:\n{plan}")
    return {"rows": sum(map(int, rows)), "pages": orrery.pages_touched() - before}


def differences(kept: Counts, found: Counts) -> list[str]:
    """Gains count too, or a later loss could hide behind them."""
    return [
        f"query {query} touches {number} {what} instead of {kept[query][what]}; if that is intended, add --renew"
        for query, counts in found.items()
        for what, number in counts.items()
        if abs(number - kept[query][what]) > max(SLACK, TOLERANCE * kept[query][what])
    ]


def check(found: Counts, file: Path, options: Options) -> list[str]:
    if options.renew:
        file.write_text(json.dumps({"scale": options.scale, "queries": found}, indent=2) + "\n")
    try:
        kept = json.loads(file.read_text())
        if kept["scale"] != options.scale:
            raise BenchmarkError(f"the counts in {file} need --scale {kept['scale']}")
        return differences(kept["queries"], found)
    except (FileNotFoundError, ValueError, KeyError, TypeError) as error:
        raise BenchmarkError(f"{file} lacks the counts ({error!r}); write them with --renew") from error
