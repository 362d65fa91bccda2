#!/usr/bin/env python3
"""Judges SDKs by the stories; README.md has what drivers are told and say.

    sdk/conformance/run.py sdk/python                       every rule: a file of stories/, whose name says it
    sdk/conformance/run.py -k lost --timeout 5 sdk/python   those with this word, without much waiting
    sdk/conformance/run.py --mutants sdk/python             rules that are broken on the way, which must be seen
    sdk/conformance/run.py --whole RAFTSMAN sdk/*/          real work on a real cluster, whose leaders are killed
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path
from tempfile import TemporaryDirectory

import kit_path  # noqa: F401
from python_kit import Durations
from suite import whole
from suite.driver import Sdk
from suite.mutants import MUTANTS, Mutant
from suite.story import Story, played, stories

# Stories wait more than they work.
AT_A_TIME = 6
DURATIONS = Durations()


def problem_of(story: Story, sdk: Sdk, mutant: Mutant) -> str:
    """What is not as it should be: a rule that is not kept, or a broken one that was not seen."""
    with DURATIONS.measure(f"{sdk.name}: {story.name}"):
        problem = played(story, sdk, mutant)
    if not mutant.does:
        return problem
    return "" if problem and mutant.sees in problem else f"an SDK that {mutant.does} was not seen: {problem or 'it passed'}"


def judged(sdk: Sdk, wanted: list[tuple[Story, Mutant]]) -> int:
    """How many were not as they should be; each of those is shown."""
    with ThreadPoolExecutor(AT_A_TIME) as pool:
        running = {pool.submit(problem_of, story, sdk, mutant): (story, mutant) for story, mutant in wanted}
        failed = [running[each] for each in as_completed(running) if each.result()]
    wrong = 0
    for story, mutant in failed:
        # A busy machine is no reason to fail, so it has another try by itself.
        problem = problem_of(story, sdk, mutant)
        wrong += bool(problem)
        print(f"{'FAILED' if problem else 'passed at the second try:'} {sdk.name}: {story.name}\n  {problem}".rstrip(), flush=True)
    return wrong


def main() -> int:
    reader = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    reader.add_argument("--build", action="store_true", help="no more than build the drivers")
    reader.add_argument("--mutants", action="store_true", help="break rules on the way, and see whether that is seen")
    reader.add_argument("--whole", type=Path, metavar="RAFTSMAN", help="let them all work on a real cluster of this binary")
    reader.add_argument("--timeout", type=float, default=0.0, metavar="SECONDS", help="how long to wait for each step")
    reader.add_argument("--patience", dest="timeout", type=float, default=0.0, help=argparse.SUPPRESS)
    reader.add_argument("-k", dest="words", action="append", default=[], help="only stories with this in their rule")
    reader.add_argument("sdk", type=Path, nargs="+", help="a folder with a conformance.json")
    asked = reader.parse_args()
    sdks = [Sdk.at(folder.resolve()) for folder in asked.sdk]
    for sdk in sdks:
        if sdk.build:
            subprocess.run(sdk.build, cwd=sdk.folder, check=True)
    if asked.build:
        return 0
    if asked.whole:
        with TemporaryDirectory(prefix="raftsman-whole-") as folder:
            return 1 if whole.judged(sdks, asked.whole.resolve(), Path(folder)) else 0
    failed = [rules(sdk, asked.mutants, asked.words, asked.timeout) for sdk in sdks]
    print(DURATIONS.report())
    return 1 if any(failed) else 0


def rules(sdk: Sdk, broken: bool, words: Sequence[str] = (), timeout: float = 0.0) -> bool:
    """Whether something was not as it should be."""
    known = {story.name: story for story in stories() if story.fits(sdk) and all(word in story.name for word in words)}
    wanted = [(story, Mutant(patience=timeout)) for story in known.values()]
    if broken:
        wanted = [(known[mutant.story], mutant) for mutant in MUTANTS if mutant.story in known]
    began = time.monotonic()
    wrong = judged(sdk, wanted)
    what = "broken rules were seen" if broken else "rules are kept"
    print(f"{sdk.name}: {len(wanted) - wrong} of {len(wanted)} {what}, {time.monotonic() - began:.0f} s", flush=True)
    return bool(wrong or not wanted)


if __name__ == "__main__":
    sys.exit(main())
