"""Summarises the runs of each workload, as a table and as JSON."""

import statistics
from dataclasses import dataclass, field

from .connection import Json
from .figures import Figures

ROW = "{:<21}{:<26}{:>10}{:>10}{:>8}  {}"


@dataclass
class Results:
    """The runs of one workload. Equal positions in `binary` and `baseline` form a pair."""

    measure: str
    binary: list[Figures] = field(default_factory=list)
    baseline: list[Figures] = field(default_factory=list)
    #: A workload that failed has no summary, because a median of the remaining runs would hide the failure.
    error: str | None = None

    def summary(self) -> Json:
        if self.error:
            return {"measure": self.measure, "error": self.error}
        # A host's speed drifts, so ratios are taken within a pair. A baseline of 0 has no ratio.
        pairs = zip(self.binary, self.baseline, strict=False)
        ratios = [round(new[self.measure] / old[self.measure], 3) for new, old in pairs if old[self.measure]]
        binary, baseline = medians(self.binary), medians(self.baseline)
        return {
            "measure": self.measure,
            "median": binary[self.measure],
            "baseline_median": baseline.get(self.measure),
            "ratio": round(statistics.median(ratios), 3) if ratios else None,
            "ratios": ratios,
            "elections": int(sum(run.get("elections", 0) for run in self.binary + self.baseline)),
            "figures": binary,
            "baseline_figures": baseline,
        }


def medians(runs: list[Figures]) -> Figures:
    return {name: round(statistics.median(run[name] for run in runs), 3) for name in runs[0]} if runs else {}


def print_table(summaries: dict[str, Json]) -> None:
    print(ROW.format("workload", "measure", "median", "baseline", "ratio", "").rstrip())
    for name, summary in summaries.items():
        notes = []
        if "error" in summary:
            notes.append(f"FAILED: {summary['error']}")
        if len(ratios := summary.get("ratios", ())) > 1:
            notes.append(f"ratios from {min(ratios):.2f} to {max(ratios):.2f}")
        if summary.get("elections"):
            notes.append(f"{summary['elections']} unplanned elections")
        numbers = (format_number(summary.get(key)) for key in ("median", "baseline_median", "ratio"))
        print(ROW.format(name, summary["measure"], *numbers, "; ".join(notes)).rstrip())


def format_figures(figures: Figures) -> str:
    return ", ".join(f"{name} {format_number(value)}" for name, value in figures.items())


def format_number(value: float | None) -> str:
    if value is None:
        return "-"
    return f"{value:.0f}" if value >= 100 or value == int(value) else f"{value:.2f}"
