#!/usr/bin/env python3
"""Prints abbreviations.txt: each command of the release's binary, with every word that selects it.

Usage: make_abbreviations.py RELEASED_BINARY
"""

import re
import subprocess
import sys

# The help does not list these aliases.
HIDDEN = {"tasktracker": ["slots"]}


def help_text(*words: str) -> str:
    return subprocess.run([sys.argv[1], *words, "-h"], capture_output=True, text=True, check=False).stdout


def describe(path: list[str]) -> None:
    listing = help_text(*path).partition("\nCommands:\n")[2].partition("\n\n")[0]
    names = re.findall(r"^  (\S+)", listing, re.MULTILINE)
    spellings = names + re.findall(r"\[alias:\s+(\S+)\]", listing) + HIDDEN.get(" ".join(path), [])
    selected = {}
    for prefix in sorted({word[:end] for word in spellings for end in range(1, len(word) + 1)}):
        usage = re.search(r"^Usage: (.*)", help_text(*path, prefix), re.MULTILINE)
        if usage:
            selected.setdefault(usage[1].split()[len(path) + 1], []).append(prefix)
    for name in names:
        print(f"{' '.join([*path, name])}: {' '.join(selected[name])}")
        describe([*path, name])


describe([])
