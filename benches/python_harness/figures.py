"""Summarises and prints the named figures of a benchmark's rounds."""

import math
import statistics

Figures = dict[str, float]


def percentile(values: list[float], percent: int) -> float:
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1]


def medians(rounds: list[Figures]) -> Figures:
    return {name: round(statistics.median(row[name] for row in rounds), 3) for name in rounds[0]}


def print_row(label: str, figures: Figures) -> None:
    cells = (f"{name} {value:,.0f}" if value >= 100 else f"{name} {value:.3g}" for name, value in figures.items())
    print(f"  {label + ':':<39}", "  ".join(cells), flush=True)
