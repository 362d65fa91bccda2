"""Merges rustdoc's JSON files of `raftsman` and of the crates that it re-exports.

Each file numbers its items independently. Here an item is identified by its kind and the path of its definition,
on which all files agree.
"""

import json
import sys
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# The keys whose numbers, or lists of numbers, refer to items.
REFERENCES = ("id", "items", "impls", "variants", "fields", "tuple")


class Crates:
    """The items of all crates, and the defining path of every item that they mention."""

    def __init__(self, root_file: Path) -> None:
        self.items: dict[str, Json] = {}
        self.paths: dict[str, str] = {}
        self.loaded: set[Path] = set()
        self.root = self.load(root_file)
        self.attach_implementations()

    def load(self, file: Path) -> str:
        """Adds a crate and those that it re-exports from, and returns its root module."""
        if not file.exists():
            sys.exit(f"{file} is missing; tests/released/README.md has the command that writes it")
        self.loaded.add(file)
        crate = json.loads(file.read_text())
        ids = {}
        for number, summary in crate["paths"].items():
            path = "::".join(summary["path"])
            ids[int(number)] = f"{summary['kind']} {path}"
            self.paths[ids[int(number)]] = path

        def rewrite(value: Any, key: str) -> Any:
            if isinstance(value, dict):
                return {name: rewrite(member, name) for name, member in value.items()}
            if isinstance(value, list):
                return [rewrite(member, key) for member in value]
            return ids.get(value, f"{file.stem} {value}") if isinstance(value, int) and key in REFERENCES else value

        for item in rewrite(crate["index"], "index").values():
            if item["crate_id"] == 0 or item["id"] not in self.items:
                self.items[item["id"]] = item
            source = self.paths.get(item["inner"].get("use", {}).get("id"), "").partition("::")[0]
            if source.startswith("raftsman_") and file.with_stem(source) not in self.loaded:
                self.load(file.with_stem(source))
        return ids[crate["root"]]

    def attach_implementations(self) -> None:
        """Adds to each type the traits that other crates implement for it."""
        for key, item in self.items.items():
            match item["inner"]:
                case {"impl": {"for": {"resolved_path": {"id": owner}}}} if owner in self.items:
                    (inner,) = self.items[owner]["inner"].values()
                    if "impls" in inner and key not in inner["impls"]:
                        inner["impls"].append(key)
