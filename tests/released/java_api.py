#!/usr/bin/env python3
"""Prints the public and protected API of the Java SDK, the LTS adapter and the Spring Boot starter, one entry per line.

java_api.py CLASS_DIRECTORY
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

# The classes of these packages are public only because other packages of the SDK use them.
INTERNAL = ("io.github.raftsman.internal.", "io.github.raftsman.lts.")
HEADER = re.compile(r"public (.*?(?:class|interface)) ([\w.$]+)(.*) \{")
# Callers do not depend on these modifiers, and the two prefixes would only make the list longer.
OMITTED = re.compile(r"\b(?:public|synchronized|volatile) |\b(?:java\.lang|io\.github\.raftsman)\.(?=[A-Z])|;$")


def entries(javap_output: str) -> Iterator[str]:
    name = None
    for line in javap_output.splitlines():
        if line.startswith(" "):
            if name and not any(package in line for package in INTERNAL):
                yield f"{name}: {line.strip()}"
        elif (header := HEADER.fullmatch(line)) and not header[2].startswith(INTERNAL):
            kind, name, rest = header.groups()
            type_parameters, *supertypes = split_outside_brackets(rest)
            yield f"{name}{type_parameters}: {kind}"
            yield from (f"{name} is a {parent}" for parent in supertypes if parent not in ("", "extends", "implements"))
        else:
            name = None


def split_outside_brackets(text: str) -> list[str]:
    """Splits at the spaces and commas that are not part of a list of type arguments."""
    words, depth = [""], 0
    for character in text:
        depth += (character == "<") - (character == ">")
        if depth == 0 and character in " ,":
            words.append("")
        else:
            words[-1] += character
    return words


if __name__ == "__main__":
    output = subprocess.check_output(["javap", "-protected", "-constants", *Path(sys.argv[1]).rglob("*.class")], text=True)
    print(*sorted({OMITTED.sub("", entry) for entry in entries(output)}), sep="\n")
