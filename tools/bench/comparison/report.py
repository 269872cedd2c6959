"""The results of a benchmark, as a table or as JSON. A ratio is Orrery's CPU time divided by that of a peer."""

import statistics
from dataclasses import asdict, dataclass, field

from . import progress
from .usage import Usage

PER_SECOND = {"ms": 1e3, "µs": 1e6}
OWN = "orrery"


@dataclass
class Results:
    heading: str
    unit: str
    peers: list[str]
    # By task and system. A system that has failed a task is missing.
    usages: dict[str, dict[str, Usage]] = field(default_factory=dict)
    problems: list[str] = field(default_factory=list)

    def add(self, task: str, usages: dict[str, Usage]) -> None:
        self.usages[task] = usages
        times = (f"{name} {self.time(usage.cpu_seconds)} {self.unit}" for name, usage in usages.items())
        progress(f"{task}: {', '.join(times) or 'failed'}")

    def time(self, seconds: float) -> str:
        return f"{seconds * PER_SECOND[self.unit]:,.1f}"

    def ratios(self, peer: str) -> dict[str, float]:
        return {
            task: usages[OWN].cpu_seconds / usages[peer].cpu_seconds
            for task, usages in self.usages.items()
            if OWN in usages and peer in usages
        }

    def summary(self, peer: str) -> dict[str, float] | None:
        """None unless all tasks have a ratio, because a mean without the slowest would flatter."""
        ratios = self.ratios(peer).values()
        if not ratios or len(ratios) < len(self.usages):
            return None
        return {
            "geometric_mean": statistics.geometric_mean(ratios),
            "median": statistics.median(ratios),
            "least": min(ratios),
            "most": max(ratios),
        }

    def as_json(self) -> dict[str, object]:
        return {
            "usages": asdict(self)["usages"],
            "ratios": {peer: self.ratios(peer) for peer in self.peers},
            "summary": {peer: self.summary(peer) for peer in self.peers},
            "problems": self.problems,
        }

    def as_table(self) -> str:
        names = [OWN, *self.peers]
        head = [self.heading, *(f"{name}, CPU {self.unit}" for name in names)]
        head += [*(f"ratio to {peer}" for peer in self.peers), f"wall {self.unit}", "peak MiB"]
        rows = [head, ["---"] * len(head)]
        for task, by_name in self.usages.items():
            usages = [by_name.get(name) for name in names]
            cpu = [self.time(usage.cpu_seconds) if usage else "failed" for usage in usages]
            ratios = [f"{ratio:.2f}" if (ratio := self.ratios(peer).get(task)) else "-" for peer in self.peers]
            wall = " / ".join(self.time(usage.wall_seconds) if usage else "-" for usage in usages)
            peak = " / ".join(f"{usage.peak_mib:.0f}" if usage else "-" for usage in usages)
            rows.append([task, *cpu, *ratios, wall, peak])
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        lines = [f"| {' | '.join(map(str.rjust, row, widths))} |" for row in rows]
        for peer in self.peers:
            if summary := self.summary(peer):
                figures = (f"{name.replace('_', ' ')} {value:.2f}" for name, value in summary.items())
                lines.append(f"\nRatios to {peer}: {', '.join(figures)}")
        return "\n".join(lines)
