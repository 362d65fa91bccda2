"""Types of command-line arguments that several benchmarks take."""

import argparse
import math
import shutil
from collections.abc import Callable, Collection
from pathlib import Path


def executable(name: str) -> Path:
    """The absolute path of a program."""
    found = shutil.which(name)
    if not found:
        raise argparse.ArgumentTypeError(f"{name} is not an executable file")
    return Path(found).resolve()


def names_among(known: Collection[str]) -> Callable[[str], list[str]]:
    """A comma-separated list of known names, or `all`."""

    def parse(text: str) -> list[str]:
        names = list(known if text == "all" else dict.fromkeys(text.split(",")))
        for name in names:
            if name not in known:
                raise argparse.ArgumentTypeError(f"unknown name {name!r}; choose from {', '.join(known)}")
        return names

    return parse


def positive_int(text: str) -> int:
    positive_float(text)
    return int(text)


def positive_float(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise argparse.ArgumentTypeError(f"{text} is not a positive number")
    return float(text)
