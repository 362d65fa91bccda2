"""Raftsman's ratios to the other systems, and the targets for those with three copies on each side."""

import statistics
from dataclasses import dataclass

from python_harness.figures import Figures

from .systems import FLOOR, PEER, PEER_OF, RAFTSMAN, RELEASE, WAITING_PEER, System

#: The ratios of each round, for a pair of Raftsman and another system.
Ratios = dict[tuple[System, System], list[Figures]]

RATE = "jobs_per_second"
COMPARED = (
    *(RATE, "p50_ms", "client_cpu_ms", "server_cpu_ms", "leader_cpu_ms", "follower_cpu_ms", "entries_per_job", "requests_per_job"),
    *("idle_resident_mib", "idle_cpu_percent", "await_ns", "against_many_slots"),
)


@dataclass(frozen=True)
class Target:
    language: str
    side: str
    figure: str
    #: The required and the desired ratio. They are lower bounds for a rate, and upper bounds for a time.
    bounds: tuple[float, float] | None = None

    def verdict(self, ratio: float) -> str:
        if not self.bounds:
            return ""
        met = sum(ratio >= bound if self.figure == RATE else ratio <= bound for bound in self.bounds)
        return f"must {self.bounds[0]}, aim {self.bounds[1]}: {('MISSED', 'met', 'aim met')[met]}"


TARGETS = (
    Target("go", FLOOR, "p50_ms", (2.5, 1.5)),
    Target("typescript", PEER, "p50_ms", (1.5, 0.9)),
    *(Target(language, PEER, "p50_ms", (1, 0.5)) for language in PEER_OF if language != "typescript"),
    Target("typescript", PEER, RATE, (1, 3)),
    Target("java", PEER, RATE, (1, 6)),
    Target("go", PEER, RATE, (1, 8)),
    Target("python", PEER, RATE, (1, 15)),
    *(Target(language, WAITING_PEER, figure) for language in ("typescript", "python") for figure in ("p50_ms", RATE)),
    # Nothing may be slower than in the previous release.
    *(Target(language, RELEASE, figure, (1, 1)) for language in PEER_OF for figure in ("p50_ms", RATE)),
)


def ratios_of(results: dict[System, list[Figures]]) -> Ratios:
    """Pairs Raftsman with each system that has as many copies, and with a peer that has fewer."""
    return {
        (own, other): [
            {name: ours[name] / theirs[name] for name in COMPARED if all(row.get(name) for row in results[other])}
            for ours, theirs in zip(results[own], results[other], strict=True)
        ]
        for own in results
        for other in results
        if own.side == RAFTSMAN != other.side and (own.copies == other.copies or (other.peer and own.copies > other.copies))
    }


def print_targets(ratios: Ratios) -> None:
    print("\nthree copies against three: the median ratio, and the range of the rounds")
    measured = {(other.language, other.side): (other.name, rows) for (_, other), rows in ratios.items() if other.copies == 3}
    for target in TARGETS:
        name, rows = measured.get((target.language, target.side), (f"the {target.side}", []))
        result = "not measured"
        if values := [row[target.figure] for row in rows if target.figure in row]:
            median = statistics.median(values)
            result = f"{median:.2f} ({min(values):.2f} to {max(values):.2f})  {target.verdict(median)}"
        print(f"  {target.language:<11}{target.figure:<16}against {name:<15} {result}".rstrip())
