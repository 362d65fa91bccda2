"""Summarises and prints the named figures of a benchmark's rounds."""

import math
import statistics
from collections.abc import Callable
from pathlib import Path

Figures = dict[str, float]


def percentile(values: list[float], percent: int) -> float:
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1]


def medians(rounds: list[Figures]) -> Figures:
    return {name: round(statistics.median(row[name] for row in rounds), 3) for name in rounds[0]}


def compared(measure: Callable[[Path], Figures], binaries: tuple[Path, Path | None], round_number: int, name: str) -> Figures:
    """Measures a binary, and adds the figure `name` of its baseline and their ratio. The two alternate in going first."""
    binary, baseline = binaries
    if baseline is None:
        return measure(binary)
    if round_number % 2:
        new, old = measure(binary), measure(baseline)
    else:
        old, new = measure(baseline), measure(binary)
    return new | {f"baseline_{name}": old[name], "ratio": new[name] / old[name]}


def print_row(label: str, figures: Figures) -> None:
    cells = (f"{name} {value:,.0f}" if value >= 100 else f"{name} {value:.3g}" for name, value in figures.items())
    print(f"  {label + ':':<39}", "  ".join(cells), flush=True)
