"""Runs the test suite of another project against `orrery serve`, and groups the failures by cause.

A suite has parts. Each part runs in a process of its own on fresh servers, and reports through `record`. A test without a
result counts as failed. Packages come from PyPI, and nothing is written to the repository.
"""

import argparse
import collections
import contextlib
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

WORK = Path(os.environ.get("SUITES_DIR", Path(tempfile.gettempdir()) / "orrery-suites"))
PYTHON = WORK / "venv/bin/python"
RANKS = ["planned", "passed", "skipped", "failed"]


def pip(*arguments):
    if not PYTHON.exists():
        subprocess.run([sys.executable, "-m", "venv", WORK / "venv"], check=True)
    subprocess.run([PYTHON, "-m", "pip", "-q", "--disable-pip-version-check", *arguments], check=True)


def source(name, version):
    """Returns the folder of a source distribution, which has the tests."""
    folder = WORK / f"{name}-{version}"
    if not folder.exists():
        pip("download", "--no-deps", "--no-binary", name, "-d", WORK, f"{name}=={version}")
        subprocess.run(["tar", "xf", f"{folder}.tar.gz", "-C", WORK], check=True)
    return folder


def arguments(about):
    parser = argparse.ArgumentParser(description=about)
    parser.add_argument("orrery", type=Path, help="the program, such as target/release/orrery")
    parser.add_argument("parts", nargs="*", help="run only these parts")
    parser.add_argument("--limit", type=int, default=900, help="seconds for one part (900)")
    parser.add_argument("--statements", action="store_true", help="keep the statements of each part, for the search for cliffs")
    return parser.parse_intermixed_args()


@contextlib.contextmanager
def server(orrery, statements: Path | None = None):
    """Serves an empty database, and yields its port. It logs all statements to the file `statements`."""
    with tempfile.TemporaryDirectory() as data, statements.open("w") if statements else contextlib.nullcontext() as log:
        command = [orrery.resolve(), "serve", "--data", data, "--listen", "127.0.0.1:0"]
        if statements:
            command += ["--log-format", "json", "--log-min-duration-statement", "0"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True) as process:
            try:
                yield process.stdout.readline().split()[-1]
            finally:
                process.kill()


def run_part(options, command, folder, log):
    """Returns the outcome and the message of each test. The process finds two databases at the ports in PORTS."""
    records = log.with_suffix(".jsonl")
    records.write_text("")
    statements = log.with_suffix(".statements") if options.statements else None
    with server(options.orrery, statements) as first, server(options.orrery) as second, log.open("w") as output:
        variables = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
        variables.update(PGHOST="127.0.0.1", PGPORT=first, PGUSER="postgres", PGDATABASE="orrery")
        variables.update(PORTS=f"{first} {second}", RECORDS=str(records), PYTHONHASHSEED="0")
        variables.update(PYTHONPATH=str(Path(__file__).resolve().parent), PYTHONPYCACHEPREFIX=str(WORK / "cache"))
        try:
            streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
            subprocess.run([PYTHON, *command], cwd=folder, env=variables, timeout=options.limit, **streams)
            errors = re.findall(r"^(?:INTERNALERROR> )?[\w.]+Error: .*", log.read_text(errors="replace"), re.M)
            missing = "not run: " + (errors[-1] if errors else f"see {log}")
        except subprocess.TimeoutExpired:
            missing = "not run: the time limit was reached"
    results = {}
    for test, outcome, message in map(json.loads, records.read_text().splitlines()):
        if test not in results or RANKS.index(outcome) > RANKS.index(results[test][0]):
            results[test] = outcome, message
    results = results or {log.stem: ("planned", "")}
    return {test: ("failed", missing) if result[0] == "planned" else result for test, result in results.items()}


def cause(message):
    """The first line of a message, without what differs from test to test."""
    line = re.sub(r" <Function .*", "", message.partition("\n")[0])
    if line.lower().startswith("assert"):
        return "an assertion of the test"
    line = re.sub(r"[\w.]+Error: |\(psycopg2[\w.]+\) ", "", line)
    return re.sub(r"\b\d+\b", "N", re.sub(r'"[^"]*"', '"…"', line))[:140]


def summary(results):
    counts = collections.Counter(outcome for outcome, _ in results.values())
    return f"{counts['passed']:5} passed {counts['failed']:5} failed {counts['skipped']:5} skipped"


def run(name, options, parts, command, folder):
    """Runs Python with the arguments `command(part)` for each part, and exits with 1 if a test has failed."""
    logs = WORK / "logs" / name
    logs.mkdir(parents=True, exist_ok=True)
    results, causes = {}, collections.defaultdict(list)
    for part in options.parts or parts:
        found = run_part(options, command(part), folder, logs / f"{part}.log")
        print(f"{part:36}{summary(found)}", flush=True)
        results.update(found)
    print(f"{'all':36}{summary(results)}\n")
    for test, (outcome, message) in results.items():
        if outcome == "failed":
            causes[cause(message)].append(test)
    for text, tests in sorted(causes.items(), key=lambda item: -len(item[1])):
        print(f"{len(tests):5} {text}\n      {tests[0]}")
    print(f"\nlogs: {logs}")
    sys.exit(1 if causes else 0)
