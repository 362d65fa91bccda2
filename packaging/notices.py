#!/usr/bin/env python3
"""Usage: notices.py [--debian]

Prints the licence notices of the third-party code in the binary: the crates that it links, the C and C++ libraries in them, Rust's
standard library and the console's vendored files. With --debian, it prints Debian's `copyright` file, which has the same notices.

It fails if it finds no licence for a crate, or if a crate links a native library that NATIVE_LIBRARIES does not describe.
"""

import html
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any, NamedTuple

Package = dict[str, Any]

REPOSITORY = Path(__file__).resolve().parent.parent

# For each crate that links a native library: the components that it compiles, and the files with their notices. The crates also contain
# code that is not compiled, such as Snappy and LZ4's programs. RocksDB is used under its Apache licence.
NATIVE_LIBRARIES: dict[str, dict[str, list[str]]] = {
    "librocksdb-sys": {
        "RocksDB": ["rocksdb/include/rocksdb/db.h", "rocksdb/LICENSE.Apache"],
        "LevelDB": ["rocksdb/LICENSE.leveldb"],
        "xxHash": ["rocksdb/util/xxhash.h", "rocksdb/util/xxph3.h"],
        "MurmurHash": ["rocksdb/util/murmurhash.cc"],
        "CRC-32C": ["rocksdb/util/crc32c.cc", "rocksdb/util/crc32c_arm64.cc"],
        "PerconaFT's lock tree": ["rocksdb/utilities/transactions/lock/range/range_tree/lib/locktree/locktree.cc"],
    },
    "lz4-sys": {"LZ4": ["liblz4/lib/LICENSE"]},
    "tikv-jemalloc-sys": {"jemalloc": ["jemalloc/COPYING"]},
    # Its own licence files cover its C and assembly code.
    "ring": {},
}
SOURCE_SUFFIXES = {".cc", ".h"}
LICENSE_FILE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
COMMENT = re.compile(r"/\*.*?\*/|(?://[^\n]*\n)+", re.DOTALL)
# Hundreds of crates repeat these terms, so they are printed once.
APACHE_TERMS = re.compile(r"TERMS AND CONDITIONS FOR USE, REPRODUCTION.*?END OF TERMS AND CONDITIONS", re.DOTALL)
APACHE_APPENDIX = re.compile(r"APPENDIX: How to apply.*?third-party archives\.", re.DOTALL)
PREFORMATTED = re.compile(r"<pre>(.*?)</pre>", re.DOTALL)
RULE = "=" * 78


class Notice(NamedTuple):
    component: str
    text: str


def main() -> None:
    if sys.argv[1:] not in ([], ["--debian"]):
        sys.exit("usage: notices.py [--debian]")
    is_debian = bool(sys.argv[1:])
    notices = [notice for package in linked_packages() for notice in notices_of(package)] + [*standard_library(), console()]
    apache = "in /usr/share/common-licenses/Apache-2.0" if is_debian else "at the end of this file"
    repository = run("bash", "-c", ". packaging/common.sh && cargo_field repository").strip()
    print(f"Raftsman\nSource: {repository}\nCopyright: the contributors to Raftsman\n")
    print(f"Raftsman is licensed under the Apache License 2.0, whose terms are\n{apache}.\n")
    print("The binary includes the third-party components below. Where a component offers")
    print("the Apache License 2.0 or a GNU licence, it is used under the Apache License.")
    for components, text in group_by_text(notices, f"[The terms are {apache}.]"):
        print(f"\n{RULE}", *components, RULE, "", text, sep="\n")
    if not is_debian:
        print(f"\n{RULE}\nThe Apache License 2.0\n{RULE}\n\n{read(REPOSITORY / 'LICENSE')}")


def linked_packages() -> list[Package]:
    """Returns the third-party crates in the binary. Only `cargo tree` resolves the features of one package alone."""
    tree = run("cargo", "tree", "-q", "--locked", "-p", "raftsman", "--features=server", "--edges=normal,no-proc-macro", "--prefix=none")
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    host = re.findall(r"^host: (.+)$", run("rustc", "-vV"), re.MULTILINE)[0]
    metadata = run("cargo", "metadata", "-q", "--locked", "--format-version=1", "--features=server", f"--filter-platform={host}")
    packages = {(package["name"], f"v{package['version']}"): package for package in json.loads(metadata)["packages"]}
    return [packages[name, version] for name, version in sorted(linked) if packages[name, version]["source"]]


def notices_of(package: Package) -> list[Notice]:
    name, folder = package["name"], Path(package["manifest_path"]).parent
    if package["links"] and name not in NATIVE_LIBRARIES:
        sys.exit(f"notices: {name} links the native library {package['links']}; add its licences to NATIVE_LIBRARIES in {__file__}")
    native = NATIVE_LIBRARIES.get(name, {})
    candidates = folder.glob("*") if native else folder.rglob("*")
    files = sorted(path for path in candidates if LICENSE_FILE.match(path.name) and path.is_file() and path.suffix != ".rs")
    texts = [read(path) for path in files] or [declared_license(package)]
    notices = [Notice(f"{name} {package['version']} ({package['license']})", text) for text in texts]
    for component, paths in native.items():
        notices += [Notice(f"{component}, in {name} {package['version']}", notice_in(folder / path)) for path in paths]
    return notices


def declared_license(package: Package) -> str:
    """Returns a notice for a crate that has no licence file, from the licence and the authors in its manifest."""
    choices = re.split(r" OR |/", package["license"] or "")
    holders = ", ".join(package["authors"]) or f"the authors of {package['name']}"
    if "MIT" in choices:
        return mit_license(holders)
    if "Apache-2.0" in choices:
        return f"Copyright (c) {holders}\n\nLicensed under the Apache License 2.0."
    sys.exit(f"notices: {package['name']} has no licence file, and {__file__} has no text for its licence {package['license']}")


def notice_in(path: Path) -> str:
    """Returns a licence file, or the comments of a source file that state a copyright or a licence."""
    if path.suffix not in SOURCE_SUFFIXES:
        return read(path)
    comments = [comment for comment in COMMENT.findall(read(path)) if re.search("copyright|licen[cs]e", comment, re.IGNORECASE)]
    if not comments:
        sys.exit(f"notices: {path} has no licence comment any more; update NATIVE_LIBRARIES in {__file__}")
    return "\n".join(comments)


def standard_library() -> list[Notice]:
    component = f"The standard library of {run('rustc', '--version').strip()}"
    texts = [mit_license("The Rust Project Contributors")]
    # rustup installs this page, which also covers the library's dependencies. A distribution's compiler may lack it.
    page = Path(run("rustc", "--print", "sysroot").strip()) / "share/doc/rust/COPYRIGHT-library.html"
    if page.exists():
        texts += [PREFORMATTED.sub("", read(page)), *PREFORMATTED.findall(read(page))]
    return [Notice(component, html.unescape(re.sub(r"(?m)<[^>]*>|^[ \t]+", "", text))) for text in texts]


def console() -> Notice:
    page = read(REPOSITORY / "console/vendor/README.md")
    rows = re.findall(r"^\| `(.+?)` \| (.+?) \| (.+?) \| .+? \| (.+?) \|", page, re.MULTILINE)
    unlisted = {path.name for path in REPOSITORY.glob("console/vendor/*")} - {row[0] for row in rows} - {"README.md"}
    if unlisted:
        sys.exit(f"notices: add {', '.join(sorted(unlisted))} to console/vendor/README.md")
    packages = dict.fromkeys(f"{name} {version} ({licence}), in the console" for _, name, version, licence in rows)
    return Notice("\n".join(packages), re.sub(r"(?m)^(```.*\n|## )", "", page[page.index("## Licence") :]))


def mit_license(holders: str) -> str:
    terms = re.findall(r"Permission is hereby granted.*?\nSOFTWARE\.", read(REPOSITORY / "console/vendor/README.md"), re.DOTALL)[0]
    return f"The MIT License\n\nCopyright (c) {holders}\n\n{terms}"


def group_by_text(notices: list[Notice], apache_reference: str) -> list[tuple[list[str], str]]:
    """Joins the components whose notices differ only in white space."""
    groups: dict[str, tuple[list[str], str]] = {}
    for notice in notices:
        text = APACHE_TERMS.sub(apache_reference, APACHE_APPENDIX.sub("", notice.text))
        components, _ = groups.setdefault("".join(text.split()), ([], re.sub(r"\n\s*\n", "\n\n", text).strip("\n")))
        if notice.component not in components:
            components.append(notice.component)
    return list(groups.values())


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace")


def run(*command: str) -> str:
    return subprocess.run(command, cwd=REPOSITORY, check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout


if __name__ == "__main__":
    main()
