"""Prints the results of all systems side by side, and compares Raftsman with the best peer."""

from collections.abc import Iterable
from typing import Any

from .settings import STEPS, WORKLOADS, Options

#: One system's figures by workload. Other keys are `versions`, `folder`, `skipped` and `error`.
Result = dict[str, Any]

#: The main figure of each workload. Lower is better.
MAIN_FIGURES = {"chain": "p50_ms", "fan-out": "seconds"}


def problems(result: Result) -> list[str]:
    found = [result["error"]] if "error" in result else []
    return found + [f"{name}: {result[name]['error']}" for name in WORKLOADS if "error" in result.get(name, {})]


def against_best_peer(results: dict[str, Result]) -> dict[str, dict[str, Any]]:
    """For each workload, Raftsman's main figure divided by that of the best peer that completed it."""
    comparisons = {}
    for workload, figure in MAIN_FIGURES.items():
        values = {system: result[workload][figure] for system, result in results.items() if figure in result.get(workload, {})}
        own = values.pop("raftsman", None)
        if own is not None and values:
            peer = min(values, key=values.__getitem__)
            comparisons[workload] = {"figure": figure, "peer": peer, "ratio": round(own / values[peer], 3)}
    return comparisons


def print_report(results: dict[str, Result], options: Options) -> None:
    print_table(results, options)
    print()
    for workload, comparison in against_best_peer(results).items():
        print(f"{workload}: Raftsman's {comparison['figure']} is {comparison['ratio']:.2f} times that of {comparison['peer']}")
    for system, result in results.items():
        print(f"{system}: skipped: {result['skipped']}" if "skipped" in result else f"{system}: {result.get('versions', '')}")
        for problem in problems(result):
            print(f"  FAILED: {problem}")
        if "folder" in result:
            print(f"  data and logs: {result['folder']}")
    print("Only Raftsman replicates. DBOS runs a chain's steps inside one worker; the others dispatch each step.")


def print_table(results: dict[str, Result], options: Options) -> None:
    rows = [
        (f"Chain of {STEPS} steps, p50 ms", "chain", "p50_ms", ".1f"),
        ("  max ms", "chain", "max_ms", ".1f"),
        ("  samples", "chain", "samples", "d"),
        (f"Fan-out of {options.children:,} and join, s", "fan-out", "seconds", ".2f"),
    ]
    print_row("", results)
    print_row("-" * 34, ["-" * 8 + ":"] * len(results))
    for label, workload, figure, form in rows:
        if workload in options.workloads:
            values = [result.get(workload, {}).get(figure) for result in results.values()]
            print_row(label, ["-" if value is None else format(value, form) for value in values])
    print_row("Every job ran once, correctly", map(verdict, results.values()))


def print_row(label: str, cells: Iterable[str]) -> None:
    print(f"| {label:<34} |" + "".join(f" {cell:>9} |" for cell in cells))


def verdict(result: Result) -> str:
    if "skipped" in result:
        return "skipped"
    if problems(result):
        return "NO"
    duplicates = sum(result[name]["duplicates"] for name in WORKLOADS if name in result)
    return f"{duplicates} extra" if duplicates else "yes"
