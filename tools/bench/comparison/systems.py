"""Starts the databases with equal memory, on loopback, and sends them statements."""

import os
import re
import shutil
import signal
import socket
import subprocess
import threading
import time
from abc import ABC, abstractmethod
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path

import duckdb
import psycopg

from . import BenchmarkError
from .options import Options

POSTGRES = Path("/usr/lib/postgresql/15/bin")
HOST = "127.0.0.1"
SQL_ERRORS = (psycopg.Error, duckdb.Error)

Rows = list[tuple[object, ...]]


class System(ABC):
    """A database in a folder. It runs until `stack` is closed."""

    name: str
    pid: int | None = None

    def __init__(self, folder: Path, options: Options, stack: ExitStack) -> None:
        self.folder, self.options, self.stack = folder, options, stack
        folder.mkdir(parents=True, exist_ok=True)
        self.start()

    @abstractmethod
    def start(self) -> None: ...

    @abstractmethod
    def execute(self, sql: str) -> Rows: ...

    @abstractmethod
    def copy(self, table: str, csv: Path) -> None: ...

    @abstractmethod
    def limit_queries(self) -> None:
        """Applies the number of threads and the time limit, which do not hold for loading."""

    def analyze(self) -> None:
        self.execute("ANALYZE")


class Server(System):
    """One that speaks PostgreSQL's protocol."""

    def serve(self, command: list[str | Path], port: int, user: str | None = None) -> None:
        log = self.folder / "log"
        with log.open("w") as output:
            process = subprocess.Popen(command, stdout=output, stderr=output, user=user, cwd=self.folder)
        self.stack.callback(process.wait)
        self.stack.callback(process.send_signal, signal.SIGINT)
        self.pid = process.pid
        self.address = f"host={HOST} hostaddr={HOST} port={port} user=orrery dbname=postgres sslmode=disable"
        while process.poll() is None:
            if re.search(r"^ready: |ready to accept connections", log.read_text(), re.MULTILINE):
                self.connection = psycopg.connect(self.address, autocommit=True, prepare_threshold=None)
                self.stack.callback(self.connection.close)
                return
            time.sleep(0.05)
        raise BenchmarkError(f"{self.name} has not started:\n{log.read_text()}")

    def execute(self, sql: str) -> Rows:
        cursor = self.connection.execute(sql)
        return cursor.fetchall() if cursor.description else []

    def copy(self, table: str, csv: Path) -> None:
        with csv.open("rb") as file, self.connection.cursor().copy(f"COPY {table} FROM STDIN CSV HEADER") as copy:
            while block := file.read(1 << 17):
                copy.write(block)

    def limit_queries(self) -> None:
        # The session's own thread works too.
        self.execute(f"SET max_parallel_workers_per_gather = {self.options.threads - 1}")
        self.execute(f"SET statement_timeout = {max(1, round(self.options.time_limit * 1000))}")


class Orrery(Server):
    name = "orrery"

    def start(self) -> None:
        port, self.metrics_port = free_ports(2)
        flags = [f"--listen={HOST}:{port}", f"--pool-size={self.options.pool}MB"]
        flags.append(f"--default-work-mem={self.options.work_mem}MB")
        if self.options.counts:
            # A round of statistics would add its pages to those of a query.
            flags += [f"--metrics-listen={HOST}:{self.metrics_port}", "--analyze-interval=off"]
        self.serve([self.options.orrery.resolve(), "serve", "--data=data", *flags], port)

    def pages_touched(self) -> int:
        with closing(HTTPConnection(HOST, self.metrics_port)) as connection:
            connection.request("GET", "/metrics")
            metrics = connection.getresponse().read().decode()
        hits, misses = re.findall(r"^orrery_pool_(?:hits|misses)_total (\d+)", metrics, re.MULTILINE)
        return int(hits) + int(misses)


class Postgres(Server):
    name = "postgres"

    def start(self) -> None:
        # PostgreSQL refuses to run as root.
        user = "postgres" if os.geteuid() == 0 else None
        data = self.folder / "data"
        if not data.exists():
            initdb = postgres_tool("initdb")
            if user:
                shutil.chown(self.folder, user)
            # Orrery orders texts by their bytes, which is also the fastest way for PostgreSQL.
            run([initdb, data, "--username=orrery", "--auth=trust", "--locale=C", "--encoding=UTF8", "--no-sync"], user)
        [port] = free_ports(1)
        flags = [f"--listen_addresses={HOST}", f"--port={port}", "--unix_socket_directories="]
        flags += [f"--shared_buffers={self.options.pool}MB", f"--work_mem={self.options.work_mem}MB"]
        # At these scales, compiling can take PostgreSQL longer than the query.
        flags.append("--jit=off")
        self.serve([postgres_tool("postgres"), "-D", data, *flags], port, user)

    def analyze(self) -> None:
        # Otherwise the first queries would pay for the load.
        self.execute("VACUUM ANALYZE")
        self.execute("CHECKPOINT")


class DuckDb(System):
    name = "duckdb"
    time_limit = threading.TIMEOUT_MAX

    def start(self) -> None:
        self.connection = self.stack.enter_context(duckdb.connect(self.folder / "data"))
        self.execute("SET autoinstall_known_extensions = false; SET enable_progress_bar = false")

    def execute(self, sql: str) -> Rows:
        timer = threading.Timer(self.time_limit, self.connection.interrupt)
        timer.start()
        try:
            return self.connection.execute(sql).fetchall()
        finally:
            timer.cancel()

    def copy(self, table: str, csv: Path) -> None:
        path = str(csv).replace("'", "''")
        self.execute(f"COPY {table} FROM '{path}' (HEADER)")

    def limit_queries(self) -> None:
        self.execute(f"SET threads = {self.options.threads}")
        self.execute(f"SET memory_limit = '{self.options.pool + self.options.work_mem}MiB'")
        self.time_limit = self.options.time_limit


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(count)]


def postgres_tool(name: str) -> Path:
    if not (POSTGRES / name).exists():
        raise BenchmarkError(f"{POSTGRES / name} is missing; install Debian's package postgresql-15")
    return POSTGRES / name


def run(command: list[str | Path], user: str | None = None) -> str:
    result = subprocess.run(command, capture_output=True, text=True, user=user, cwd="/")
    if result.returncode != 0:
        raise BenchmarkError(f"{command[0]} has failed:\n{result.stderr}")
    return result.stdout
