"""Usage: llms.py DIRECTORY SITE

Adds the manual to the built site as plain text for language models, from the output of collect.py in DIRECTORY.

Each page is copied as Markdown. llms.txt lists those copies in the order of the navigation, and llms-full.txt has the text of all pages
for users. The links are relative, unless RAFTSMAN_SITE_URL names the site's address.
"""

import json
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path

from collect import Navigation

HEADER = """# Raftsman

> Raftsman is a highly available job scheduler and queue in one binary, with no external database. It has a command line, job files, a web
> console, and SDKs for Python, TypeScript, Java, Go and Rust.

A JobTracker is a server, a TaskTracker is a worker, and a node group is a queue.
"""
# Readers of llms.txt may skip the section with this name.
OPTIONAL = "Optional"
SECTION_NAMES = {"Contributors": OPTIONAL}
FRONT_MATTER = re.compile(r"\A---\n.*?\n---\n", re.DOTALL)


def main() -> None:
    source, site = Path(sys.argv[1]), Path(sys.argv[2])
    for page in (source / "pages").rglob("*.md"):
        copy = site / page.relative_to(source / "pages")
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_text(FRONT_MATTER.sub("", page.read_text(encoding="utf-8")), encoding="utf-8")

    address = os.environ.get("RAFTSMAN_SITE_URL", "")
    base = address.rstrip("/") + "/" if address else ""
    index, full = [HEADER, f"[llms-full.txt]({base}llms-full.txt) has all pages for users in one file.\n"], [HEADER]
    for section in json.loads((source / "navigation.json").read_text())["nav"]:
        ((title, entries),) = section.items()
        if isinstance(entries, str):
            continue
        name = SECTION_NAMES.get(title, title)
        texts = {path: (site / path).read_text(encoding="utf-8") for path in pages_of(entries)}
        index.append(f"## {name}\n\n" + "".join(f"- [{title_of(text)}]({base}{path})\n" for path, text in texts.items()))
        if name != OPTIONAL:
            full += [f"<!-- The links below are relative to {base}{path} -->\n{text}" for path, text in texts.items()]
    (site / "llms.txt").write_text("\n".join(index), encoding="utf-8")
    (site / "llms-full.txt").write_text("\n".join(full), encoding="utf-8")


def pages_of(entries: Navigation | str) -> Iterator[str]:
    """Yields the paths of the pages in a part of the navigation."""
    if isinstance(entries, str):
        yield entries
        return
    for entry in entries:
        for part in [entry] if isinstance(entry, str) else entry.values():
            yield from pages_of(part)


def title_of(page: str) -> str:
    heading = re.search(r"(?m)^# (.+)", page)
    if not heading:
        sys.exit(f"a page of the manual has no title: {page[:80]!r}")
    return heading[1]


if __name__ == "__main__":
    main()
