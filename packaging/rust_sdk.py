#!/usr/bin/env python3
"""Usage: rust_sdk.py DIRECTORY

Copies the crates of the Rust SDK into a workspace that can be published, and prints their names with dependencies first.

A registry requires every optional dependency to be published too, and the package `raftsman` optionally depends on the whole server. The
generated manifests therefore have only what its default features use. If CARGO_REGISTRY_DEFAULT names a registry, the crates depend on each
other in that one.
"""

import json
import os
import shutil
import sys
import tomllib
from graphlib import TopologicalSorter
from pathlib import Path
from typing import Any

Table = dict[str, Any]

REPOSITORY = Path(__file__).resolve().parent.parent
ROOT = tomllib.loads((REPOSITORY / "Cargo.toml").read_text(encoding="utf-8"))
WORKSPACE = ROOT["workspace"]
# The features that the SDK uses, by crate.
FEATURES = {"raftsman": ("default", "sdk"), "raftsman-protocol": ("json",)}
# src/lib.rs includes this page as the crate's documentation.
GUIDE = "docs/guides/rust-sdk.md"


def main() -> None:
    if len(sys.argv) != 2 or Path(sys.argv[1]).exists():
        sys.exit("usage: rust_sdk.py DIRECTORY, which must not exist yet")
    output = Path(sys.argv[1])
    needs: dict[str, list[str]] = {}
    pending = ["raftsman"]
    while pending:
        name = pending.pop()
        if name not in needs:
            needs[name] = copy_crate(name, output)
            pending += needs[name]
    # Cargo keeps the locked versions, and drops the packages that the SDK does not use.
    shutil.copy(REPOSITORY / "Cargo.lock", output)
    print("\n".join(TopologicalSorter(needs).static_order()))


def copy_crate(name: str, output: Path) -> list[str]:
    """Copies one crate with a generated manifest, and returns the crates of this workspace that it depends on."""
    folder = WORKSPACE["dependencies"][name]["path"]
    original = tomllib.loads((REPOSITORY / folder / "Cargo.toml").read_text(encoding="utf-8"))
    destination = output / folder
    manifest = manifest_of(original, folder)
    if name == "raftsman":
        files = [GUIDE, *(f"src/{file.name}" for file in sorted(REPOSITORY.glob("src/*.rs")) if file.name != "main.rs")]
        for file in files:
            (destination / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(REPOSITORY / file, destination / file)
        manifest["package"] |= {
            "description": "The Rust SDK for Raftsman, a replicated job scheduler and queue",
            "readme": GUIDE,
            "include": [f"/{file}" for file in [*files, "LICENSE"]],
        }
        manifest["workspace"] = {"resolver": WORKSPACE["resolver"]}
    else:
        shutil.copytree(REPOSITORY / folder, destination, ignore=shutil.ignore_patterns("testdata"))
        manifest["package"]["description"] += ". An internal part of the crate `raftsman`, which programs should depend on instead."
    shutil.copy(REPOSITORY / "LICENSE", destination)
    (destination / "Cargo.toml").write_text(to_toml(manifest), encoding="utf-8")
    return [dependency for dependency, settings in manifest["dependencies"].items() if "path" in settings]


def manifest_of(original: Table, folder: str) -> Table:
    own = {key: value for key, value in original["package"].items() if value != {"workspace": True}}
    kept = {key: own[key] for key in ("name", "description", "keywords", "categories") if key in own}
    # The source code still mentions the features that are left out.
    features = ", ".join(json.dumps(feature) for feature in original.get("features", {}))
    known_conditions = [*WORKSPACE["lints"]["rust"]["unexpected_cfgs"]["check-cfg"], f"cfg(feature, values({features}))"]
    published = {name: original["features"][name] for name in FEATURES.get(own["name"], ())}
    enabled = {item for items in published.values() for item in items}
    return {
        "package": WORKSPACE["package"] | kept | {"autotests": False},
        "lib": original["lib"] | {"test": False, "doctest": False},
        "features": published,
        "dependencies": dependencies_of(original, folder, enabled),
        "target": {target: {"dependencies": dependencies_of(table, folder, enabled)} for target, table in original.get("target", {}).items()},
        "lints": {"rust": {"unexpected_cfgs": {"level": "warn", "check-cfg": known_conditions}}},
    }


def dependencies_of(table: Table, folder: str, enabled: set[str]) -> Table:
    dependencies = {}
    for name, local in table.get("dependencies", {}).items():
        if local.get("optional") and f"dep:{name}" not in enabled:
            continue
        shared = WORKSPACE["dependencies"][name]
        settings = {"version": shared} if isinstance(shared, str) else dict(shared)
        settings["features"] = settings.get("features", []) + local.get("features", [])
        settings["optional"] = local.get("optional", False)
        if "path" in settings:
            # The crates use each other's hidden items, so their versions must not be mixed.
            settings |= {"version": f"={settings['version']}", "path": os.path.relpath(settings["path"], folder)}
            if registry := os.environ.get("CARGO_REGISTRY_DEFAULT"):
                settings["registry"] = registry
        dependencies[name] = settings
    return dependencies


def to_toml(manifest: Table) -> str:
    return "\n".join(f"[{name}]\n" + "".join(f"{pair}\n" for pair in pairs(table)) for name, table in manifest.items())


def pairs(table: Table) -> list[str]:
    """Formats the entries of a table. TOML writes strings, booleans and lists of them as JSON does."""
    return [
        f"{json.dumps(key)} = " + (f"{{ {', '.join(pairs(value))} }}" if isinstance(value, dict) else json.dumps(value))
        for key, value in table.items()
    ]


if __name__ == "__main__":
    main()
