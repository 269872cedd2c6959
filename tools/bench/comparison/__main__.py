"""Runs the chosen benchmarks, and prints their results."""

import fcntl
import json
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path
from tempfile import TemporaryDirectory

from . import BenchmarkError, everyday, pgbench, progress, tpch
from .options import Options, parse
from .report import Results
from .systems import SQL_ERRORS


@contextmanager
def locked(folder: Path) -> Iterator[Path]:
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "lock").open("a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            progress(f"waiting for another run in {folder}")
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield folder.resolve()


def benchmarks(options: Options) -> dict[str, Results]:
    results = {}
    with TemporaryDirectory() as name:
        scratch = Path(name)
        # PostgreSQL may run as another user.
        scratch.chmod(0o755)
        if options.only in {None, "tpch"}:
            with locked(options.keep or scratch) as databases:
                results["tpch"] = tpch.benchmark(options, databases, scratch)
        if options.only in {None, "pgbench"}:
            results["pgbench"] = pgbench.benchmark(options, scratch)
        if options.only in {None, "everyday"}:
            results["everyday"] = everyday.benchmark(options, scratch)
    return results


def main() -> int:
    options = parse()
    # The servers must end too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        results = benchmarks(options)
    except (BenchmarkError, OSError, *SQL_ERRORS) as error:
        progress(f"error: {error}")
        return 2
    except KeyboardInterrupt:
        return 130
    if options.json:
        parts = {name: part.as_json() for name, part in results.items()}
        print(json.dumps({"options": asdict(options), **parts}, indent=2, default=str))
    else:
        print("\n\n".join(part.as_table() for part in results.values()), flush=True)
    problems = [problem for part in results.values() for problem in part.problems]
    for problem in problems:
        progress(f"error: {problem}")
    return 1 if problems else 0


sys.exit(main())
