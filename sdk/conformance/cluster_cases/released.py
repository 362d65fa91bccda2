"""Checks that values which the released SDKs exchanged correctly still decode in both directions.

The recording has one row for each stored form of a value. It lists the released SDKs that wrote that form, and those that decoded it.
"""

from __future__ import annotations

import functools
import json
from collections.abc import Sequence
from pathlib import Path

from suite.driver import Json, Sdk

from .program import Program
from .report import Cases
from .typed_jobs import RULES, Encoding, TypedJobs, encodings_of, typed_jobs, values_of

RELEASE = "11ab109"
RELEASES_FOLDER = Path(__file__).parents[3] / "tests/released"
RECORDING = RELEASES_FOLDER / RELEASE / "values/recording.jsonl"
ADVICE = f"run tests/released/{RELEASE}/values/record.sh to observe the released SDKs"


def cases(jobs: TypedJobs, program: Program) -> Cases:
    name = program.sdk.name
    return {
        **{f"released SDKs to {name}: {case['name']}": functools.partial(check_reading, jobs, program, case)
           for case in recorded_cases()},
        **{f"{name} to released SDKs: {case['name']}": functools.partial(check_writing, jobs, program, case) for case in values_of(name)},
    }


def check_reading(jobs: TypedJobs, program: Program, case: Json) -> None:
    """The SDK decodes everything that its release decoded."""
    for row in rows_of(case["name"]):
        if program.sdk.name in readers_of(case, row):
            decoded = jobs.decode(program, case["kind"], encoding_of(row))
            assert decoded.matches(case), f"{encoding_of(row)} was read as {decoded}, but the release read {case['value']!r}"


def check_writing(jobs: TypedJobs, program: Program, case: Json) -> None:
    """Each released SDK that decoded the output of this SDK's release also decodes its current output."""
    rows = rows_of(case["name"])
    for encoding in written_by(jobs, program, case):
        current = next((row for row in rows if is_same(case, encoding_of(row), encoding)), None)
        assert current, f"{encoding} is a new encoding; {ADVICE}"
        for row in rows:
            if program.sdk.name in row["written_by"] and bool(row["content_type"]) == bool(encoding.content_type):
                broken = readers_of(case, row) - readers_of(case, current)
                assert not broken, f"the releases of {sorted(broken)} decode {encoding_of(row)}, but not {encoding}"


def readers_of(case: Json, row: Json) -> set[str]:
    return set(row["decoded_by"]) - set(() if row["content_type"] else case.get("ambiguous_result_in_release", ()))


def payload_of(language: str, case_name: str) -> Encoding:
    """Returns the payload that the released SDK sent for a value."""
    row = next((row for row in rows_of(case_name) if row["content_type"] and language in row["written_by"]), None)
    assert row, f"no payload of {language} is recorded for {case_name}; {ADVICE}"
    return encoding_of(row)


def record(released_sdks: Sequence[Sdk], current_sdks: Sequence[Sdk], raftsman: Path, folder: Path) -> None:
    """Passes every form that a released or current SDK writes to each released SDK. Their names have the prefix `released-`."""
    lines = []
    with typed_jobs(raftsman, folder) as jobs:
        old = {sdk.name.removeprefix("released-"): jobs.start(sdk) for sdk in released_sdks}
        new = {sdk.name: jobs.start(sdk) for sdk in current_sdks}
        for case in recorded_cases():
            writers: dict[Encoding, list[str]] = {encoding: [] for encoding in (encodings_of(case) if "text" in case else ())}
            for name, program in [*old.items(), *new.items()]:
                for encoding in written_by(jobs, program, case) if case in values_of(name) else ():
                    writers.setdefault(encoding, []).extend([name] if program in old.values() else [])
            for encoding, names in writers.items():
                readers = [name for name, program in old.items() if jobs.decode(program, case["kind"], encoding).matches(case)]
                row = {"case": case["name"], **vars(encoding), "written_by": names, "decoded_by": readers}
                lines.append(json.dumps(row) + "\n")
    RECORDING.write_text("".join(lines), encoding="utf-8")


def written_by(jobs: TypedJobs, program: Program, case: Json) -> list[Encoding]:
    """Returns the payload and the result. The result is left out if the worker returned another value, as a faulty release may."""
    job = jobs.finished(jobs.submit(program, program.log.stem, case), program)
    is_unchanged = job["state"] == "SUCCEEDED" and jobs.payload_seen_by(program, job).matches(case)
    return [Encoding.of_payload(job), *([Encoding.of_result(job)] if is_unchanged else [])]


def is_same(case: Json, first: Encoding, second: Encoding) -> bool:
    """The order of a hash set can differ in every process."""
    if case["kind"] == "unordered":
        return (sorted(first.text), first.content_type) == (sorted(second.text), second.content_type)
    return first == second


def recorded_cases() -> list[Json]:
    return [case for case in RULES["values"] + RULES["decoding"] if "value" in case]


@functools.cache
def rows_of(case_name: str) -> list[Json]:
    rows = [row for row in map(json.loads, RECORDING.read_text(encoding="utf-8").splitlines()) if row["case"] == case_name]
    assert rows, f"the case is not recorded; {ADVICE}"
    return rows


def encoding_of(row: Json) -> Encoding:
    return Encoding(row["text"], row["content_type"])
