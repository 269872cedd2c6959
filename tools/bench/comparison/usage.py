"""Measures what a process and its children use, with the means of Linux."""

import re
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import psutil

GONE = (OSError, psutil.NoSuchProcess)


@dataclass(frozen=True)
class Usage:
    cpu_seconds: float
    wall_seconds: float
    # Of the largest process, with the shared memory that it has touched.
    peak_mib: float

    def per(self, count: int) -> "Usage":
        return Usage(self.cpu_seconds / count, self.wall_seconds / count, self.peak_mib)


def median(runs: list[Usage]) -> Usage:
    """The run with the median CPU time, or the lower of two, with the highest peak of all runs."""
    middle = sorted(runs, key=lambda run: run.cpu_seconds)[(len(runs) - 1) // 2]
    return Usage(middle.cpu_seconds, middle.wall_seconds, max(run.peak_mib for run in runs))


class Meter:
    """Measures from its creation on. `pid` is a server, or None for this process without its children."""

    def __init__(self, pid: int | None) -> None:
        self.server = psutil.Process(pid) if pid else None
        for member in self.members():
            with suppress(*GONE):
                # This resets the peak to the present size.
                Path(f"/proc/{member.pid}/clear_refs").write_text("5")
        self.peak_mib = 0.0
        self.cpu_at_start = self.cpu_seconds()
        self.start = time.monotonic()

    def members(self) -> list[psutil.Process]:
        return [self.server, *self.server.children()] if self.server else [psutil.Process()]

    def cpu_seconds(self) -> float:
        if self.server is None:
            return time.process_time()
        # A child that ends meanwhile would count twice or not at all.
        while self.server.is_running():
            with suppress(*GONE):
                members = self.members()
                times = self.server.cpu_times()
                running = sum(time.clock_gettime(cpu_clock(member.pid)) for member in members)
                if members == self.members():
                    return running + times.children_user + times.children_system
        raise ProcessLookupError(f"the server with the pid {self.server.pid} has ended")

    def note_peak(self) -> None:
        """The peak of a process is gone when it ends."""
        self.peak_mib = max(self.peak_mib, *(peak_mib(member.pid) for member in self.members()))

    def read(self) -> Usage:
        wall = time.monotonic() - self.start
        cpu = self.cpu_seconds() - self.cpu_at_start
        self.note_peak()
        return Usage(cpu, wall, self.peak_mib)


def cpu_clock(pid: int) -> int:
    """What `clock_getcpuclockid` returns, which Python lacks. The figures in /proc have steps of 10 ms."""
    return ~pid << 3 | 2


def peak_mib(pid: int) -> float:
    with suppress(*GONE):
        if peak := re.search(r"VmHWM:\s*(\d+) kB", Path(f"/proc/{pid}/status").read_text()):
            return int(peak[1]) / 1024
    return 0
