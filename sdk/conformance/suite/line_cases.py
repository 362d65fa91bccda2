"""Generates the cases for log lines that travel with a result.

An SDK sends lines separately if their job does not end within its batching delay, which a busy host can cause. Each case therefore runs
several jobs, and requires only one of them to meet its situation.
"""

from collections.abc import Iterator

from .case import Case, Part
from .driver import Json
from .steps import CLEAR_FAULTS, READY, delivered, inject, send, start_job, start_worker

JOBS = 4
NO_LINE_IN_A_RESULT: Json = {"request": {"call": "line", "sent_in": "complete"}, "times": 0}


def line_cases() -> Iterator[Case]:
    setup = [start_worker(), READY]
    steps = [*short_jobs("one", "two 🚚"), *successes(), *stored_lines("one", "two 🚚"), delivered("line", sent_in="complete")]
    yield Case("last log lines travel with the result", [Part("", steps)], setup)

    # The text is within the limit only if it is counted in characters.
    steps = [*short_jobs("订" * 400), *successes(), *stored_lines("订" * 400)]
    yield Case("last log lines above the limit precede the result", [Part("", steps)], setup, totals=[NO_LINE_IN_A_RESULT])

    parts = [Part(fault, [inject(fault, "complete", times="always", containing=f"line of {fault}"), *short_jobs(f"line of {fault}", name=fault),
                          *successes(), *stored_lines(f"line of {fault}"), CLEAR_FAULTS])
             for fault in ("INVALID_ARGUMENT", "403 page", "413 page", "500 page", "reset")]
    yield Case("last log lines that fail in a result are sent separately", parts, setup, only="http")

    firewall = [inject("403 page", call, times="always", containing="DROP TABLE", is_optional=call == "report") for call in ("complete", "report")]
    markers = [delivered("line", execution=f"$short{job}", number=2, level="WARN", text="~could not be delivered") for job in range(JOBS)]
    steps = [*firewall, *short_jobs("DROP TABLE staging", "DROP TABLE orders"), *successes(), *markers, CLEAR_FAULTS]
    yield Case("last log lines that a proxy rejects do not hold back the result", [Part("", steps)], setup, only="http")


def short_jobs(*lines: str, name: str = "short") -> list[Json]:
    steps = []
    for number in range(JOBS):
        execution = f"$short{number}"
        steps += [*start_job(f"{name} {number}", execution), *(send("log", execution=execution, level="INFO", text=text) for text in lines),
                  send("end", execution=execution, action="EXECUTE_SUCCESS")]
    return steps


def successes() -> list[Json]:
    return [delivered("completed", execution=f"$short{number}", action="EXECUTE_SUCCESS") for number in range(JOBS)]


def stored_lines(*lines: str) -> list[Json]:
    return [delivered("line", execution=f"$short{job}", number=number, text=text) for job in range(JOBS) for number, text in enumerate(lines, 1)]
