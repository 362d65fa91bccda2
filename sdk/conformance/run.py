#!/usr/bin/env python3
"""Runs the stories and the response and health cases against SDK drivers. README.md describes them.

    sdk/conformance/run.py sdk/python
    sdk/conformance/run.py -k complete --part 502 --timeout 5 sdk/python
"""

import argparse
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

import kit_path  # noqa: F401
from python_kit import Durations
from suite import limits
from suite.case import Case, stories
from suite.checkpoint_cases import checkpoint_cases
from suite.client_cases import client_cases
from suite.driver import Sdk
from suite.health_cases import health_cases
from suite.line_cases import line_cases
from suite.mutants import MUTANTS, Mutant
from suite.origin_cases import origin_cases
from suite.runner import STEP_TIMEOUT, Failure, run_case
from suite.sample_cases import sample_cases
from suite.stop_cases import stop_cases
from suite.worker_cases import UNKNOWN_FIELD_CASES, worker_cases

# Generated cases mostly wait for stalls and backoff. Stories are short, so starting their drivers is a larger share of their time.
GENERATED_AT_A_TIME, STORIES_AT_A_TIME = 10, 4
# The generated cases of the quick run. Every job depends on these calls.
QUICK_CASES = {"client meets faults on submit", "worker meets faults on poll", "worker meets faults on complete", "checkpoint requests",
               "worker meets faults on write_checkpoint", "listener meets faults on feedback", "health from startup to drain",
               "checkpoint loop sees SIGTERM", "error origin names the application", "samples count each outcome",
               "last log lines travel with the result", "last log lines that fail in a result are sent separately",
               "last log lines that a proxy rejects do not hold back the result",
               "checkpoint mark precedes an at-most-once function", *UNKNOWN_FIELD_CASES, *(case.name for case in stop_cases())}
DURATIONS = Durations()


@dataclass
class Test:
    sdk: Sdk
    case: Case
    mutant: Mutant
    timeout: float = STEP_TIMEOUT

    def run(self) -> Failure | None:
        with DURATIONS.measure(f"{self.sdk.name}: {self.case.name}"):
            failure = run_case(self.case, self.sdk, self.mutant, self.timeout)
        if not self.mutant.bug:
            return failure
        if failure and self.mutant.symptom in failure.message:
            return None
        return Failure(None, f"an SDK that {self.mutant.bug} was not detected: {failure.message if failure else 'the case passed'}")

    def report(self, failure: Failure) -> None:
        part = f": {failure.part.name}" if failure.part and failure.part.name else ""
        print(f"FAILED {self.sdk.name}: {self.case.name}{part}\n  {failure.message}".rstrip() + "\n", end="", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", action="store_true", help="only build the drivers")
    parser.add_argument("--list", action="store_true", help="list the cases, and those that the driver's limits skip")
    parser.add_argument("--mutants", action="store_true", help="inject rule violations, which the cases must detect")
    parser.add_argument("--keep-going", action="store_true", help="after a part of a case fails, run the rest with a new driver")
    parser.add_argument("--timeout", "--patience", type=float, default=STEP_TIMEOUT, metavar="SECONDS", help="the timeout of each step")
    parser.add_argument("-k", dest="texts", action="append", default=[], metavar="TEXT", help="run only the cases whose name contains this")
    parser.add_argument("--part", default="", metavar="TEXT", help="run only the parts whose name contains this, such as a fault")
    parser.add_argument("sdk", type=Path, nargs="+", help="a folder with a conformance.json")
    arguments = parser.parse_args()
    passed = True
    for folder in arguments.sdk:
        sdk = Sdk.at(folder.resolve())
        if arguments.list:
            list_cases(sdk)
            continue
        if sdk.build:
            subprocess.run(sdk.build, cwd=sdk.folder, check=True)
        if not arguments.build:
            tests = mutant_tests(sdk) if arguments.mutants else case_tests(sdk, arguments.timeout)
            passed &= run_tests(sdk.name, narrow(tests, arguments.texts, arguments.part), keep_going=arguments.keep_going)
    if not arguments.build and not arguments.list:
        print(DURATIONS.report())
    return 0 if passed else 1


def check(sdk: Sdk, *, is_quick: bool) -> bool:
    """Returns whether the driver passes its cases. In the full run, a complete SDK also runs the mutants."""
    tests = case_tests(sdk)
    if is_quick:
        unknown = QUICK_CASES - {case.name for case in all_cases(sdk)}
        assert not unknown, f"QUICK_CASES names cases that do not exist: {unknown}"
        tests = [test for test in tests if test.case.is_story or test.case.name in QUICK_CASES]
    elif sdk.is_complete:
        tests += mutant_tests(sdk)
    DURATIONS.clear()
    passed = run_tests(sdk.name, tests)
    print(DURATIONS.report(count=2), flush=True)
    return passed


def all_cases(sdk: Sdk) -> list[Case]:
    generated = [*health_cases(), *worker_cases(sdk), *checkpoint_cases(sdk), *origin_cases(sdk), *sample_cases(), *line_cases(),
                 *client_cases(sdk), *stop_cases()]
    return [*generated, *stories()]


def case_tests(sdk: Sdk, timeout: float = STEP_TIMEOUT) -> list[Test]:
    return [Test(sdk, case, Mutant(), timeout) for case in limits.select(all_cases(sdk), sdk)[0]]


def mutant_tests(sdk: Sdk) -> list[Test]:
    unknown = {mutant.case for mutant in MUTANTS} - {case.name for case in all_cases(sdk)}
    assert not unknown, f"mutants name cases that do not exist: {unknown}"
    return [Test(sdk, test.case, mutant) for test in case_tests(sdk) for mutant in MUTANTS if mutant.case == test.case.name]


def narrow(tests: list[Test], texts: Sequence[str], part_text: str) -> list[Test]:
    for test in tests:
        test.case = replace(test.case, parts=[part for part in test.case.parts if part_text in part.name])
    return [test for test in tests if test.case.parts and all(text in test.case.name for text in texts)]


def list_cases(sdk: Sdk) -> None:
    cases, skipped = limits.select(all_cases(sdk), sdk)
    for case in cases:
        print(case.name + (f" ({len(case.parts)} parts)" if len(case.parts) > 1 else ""))
    for limit, names in skipped.items():
        print(f"\nSkipped in whole or in part, because of {limit}: {sdk.limits[limit]}", *names, sep="\n  ")


def run_tests(name: str, tests: list[Test], *, keep_going: bool = False) -> bool:
    started = time.monotonic()
    with ThreadPoolExecutor(GENERATED_AT_A_TIME) as generated_pool, ThreadPoolExecutor(STORIES_AT_A_TIME) as story_pool:
        runs = [(story_pool if test.case.is_story else generated_pool).submit(run_test, test, keep_going) for test in tests]
    failed = sum(not future.result() for future in runs)
    print(f"{name}: {len(tests) - failed} of {len(tests)} cases passed, {time.monotonic() - started:.0f} s", flush=True)
    return bool(tests) and not failed


def run_test(test: Test, keep_going: bool) -> bool:
    passed = True
    while test.case.parts and (failure := test.run()):
        passed = False
        test.report(failure)
        if not keep_going or not failure.part:
            break
        test.case = replace(test.case, parts=test.case.parts[test.case.parts.index(failure.part) + 1:])
    return passed


if __name__ == "__main__":
    sys.exit(main())
