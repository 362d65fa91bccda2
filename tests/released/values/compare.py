#!/usr/bin/env python3
"""Checks that an SDK accepts the generated values that its releases accepted, and decodes them as the newest of those did.

A probe is a program that is built with one version of an SDK. It reads lines with a shape, a content type and a text. For each
of its types of that shape that accepts the text, it prints the line's index, the type's name and the value. Tabs separate fields.
"""

import argparse
import dataclasses
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator

from inputs import BYTES, TEXT, Input, generate

# The decoded value for each input and the name of each type that accepted it.
Accepted = dict[tuple[Input, str], str]

# Release 11ab109 delivered wrong values here, so these inputs may fail. Each pattern matches "CATEGORY as TYPE: VALUE".
WRONG_IN_RELEASE = {
    "go": [
        r"null as (\[\]|map\[string\])(int64|float64):",  # It became 0.
        r".* as \[2\]int64: \[.*,0\]",  # An array was padded with 0.
        r'huge number as interface \{\}: "',  # The whole payload became a string.
    ],
    "java": [
        r".*fraction as (byte|int|Integer|Long|BigInteger)",  # 19.99 became 19.
        r"unsigned byte as byte:",  # 200 became -56.
        r"huge number as .*Infinity",
        r"(null as (int|double)\[\]|empty string as (byte|int|float|double))",  # It became 0.
    ],
    "python": [
        r"boolean as timedelta:",  # True became one second.
        r".* as collections\.\S*\[.*\]: '",  # A string arrived instead of the collection.
    ],
}
# Release d6990772 still delivered these wrong values, so they may fail too.
WRONG_IN_LATER_RELEASE = {"rust": [r"huge number as f32: -?inf$"]}
PROBE_SECONDS_MAX = 900
PRINTED_PROBLEMS_MAX = 40


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language")
    parser.add_argument("probes", nargs="+", help="their commands, from the oldest release to the current SDK")
    arguments = parser.parse_args()
    seed, rounds = int(os.environ.get("SEED", "1")), int(os.environ.get("ROUNDS", "2"))
    inputs = generate(seed, rounds)
    *releases, current = (run_probe(command, inputs) for command in arguments.probes)
    older = {key: value for release in releases[:-1] for key, value in release.items()}
    expected = without(older, WRONG_IN_RELEASE.get(arguments.language, [])) | releases[-1]
    expected = without(expected, WRONG_IN_LATER_RELEASE.get(arguments.language, []))
    problems = list(differences(expected, current))
    summary = f"{len(expected)} conversions that released SDKs accepted (SEED={seed} ROUNDS={rounds})"
    if problems:
        sys.exit("\n".join([*problems[:PRINTED_PROBLEMS_MAX], f"{len(problems)} differences in {summary}"]))
    print(f"ok: {summary}")


def run_probe(command: str, inputs: list[Input]) -> Accepted:
    lines = "".join(f"{item.shape}\t{item.content_type}\t{item.text}\n" for item in inputs)
    probe = subprocess.run(shlex.split(command), input=lines.encode(), capture_output=True, timeout=PROBE_SECONDS_MAX)
    if probe.returncode:
        sys.exit(f"{command} exited with status {probe.returncode}: {probe.stderr[-4000:].decode(errors='replace')}")
    rows = (line.decode(errors="backslashreplace").split("\t", 2) for line in probe.stdout.splitlines())
    accepted = {(inputs[int(index)], name): value for index, name, value in rows}
    if unreached := {(item.shape, item.content_type) for item in inputs} - {(i.shape, i.content_type) for i, _ in accepted}:
        sys.exit(f"{command} accepted no input with these shapes and content types: {sorted(unreached)}")
    return accepted


def without(accepted: Accepted, patterns: list[str]) -> Accepted:
    return {(item, name): value for (item, name), value in accepted.items()
            if not any(re.match(pattern, f"{item.category} as {name}: {value}") for pattern in patterns)}


def differences(expected: Accepted, current: Accepted) -> Iterator[str]:
    for (item, name), value in expected.items():
        if current.get((item, name)) != value:
            yield f"{item} as {name} was {value}, and is now {current.get((item, name), 'rejected')}"
        # The Java SDK of 11ab109 sent a String as bytes. Later ones label it as text, unless it is a JSON object or array.
        is_relabelled = item.content_type == BYTES and not item.text.startswith(("{", "["))
        if is_relabelled and (dataclasses.replace(item, content_type=TEXT), name) not in current:
            yield f"{item} as {name} was {value}, and is rejected if it is labelled as text"


if __name__ == "__main__":
    main()
