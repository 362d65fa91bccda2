"""Compares listings with those that a release recorded. Added fields and reworded messages are allowed."""

import hashlib
import re
from collections.abc import Iterator, Set
from dataclasses import dataclass
from typing import Any

from .failure import require

#: Further differences rarely have another cause.
DIFFERENCES_SHOWN_MAX = 20
#: The releases that hashed long text did so above this length.
TEXT_LENGTH_MAX = 2000


@dataclass(frozen=True, kw_only=True)
class Comparison:
    """The rules by which a release reduced its listings to data. They must stay as they were when it recorded its expected.json."""

    #: Fields that are left out, because they depend on the clock, the machine or the build.
    volatile: Set[str] = frozenset()
    #: Human-readable fields. Only the markers that the jobs put into them (`fx-...`) are compared.
    prose: Set[str] = frozenset()
    #: Whether an upper-case value of such a field is compared as it is.
    keeps_enums: bool = True
    #: Whether the markers are sorted, and repeated ones removed.
    sorts_markers: bool = False
    hashes_long_text: bool = False

    def data_only(self, value: Any) -> Any:
        if isinstance(value, list):
            return [self.data_only(item) for item in value]
        if self.hashes_long_text and isinstance(value, str) and len(value) > TEXT_LENGTH_MAX:
            return f"sha256:{hashlib.sha256(value.encode()).hexdigest()}"
        if not isinstance(value, dict):
            return value
        kept = {key: self.data_only(item) for key, item in value.items() if key not in self.volatile}
        prose = [key for key in kept if key in self.prose and not (self.keeps_enums and str(kept[key]).isupper())]
        return kept | {key: self._markers(str(kept[key])) for key in prose}

    def require_same(self, what: str, expected: Any, actual: Any) -> None:
        found = list(self._differences(expected, actual, ""))
        require(not found, "\n  ".join([f"{what}: {len(found)} difference(s)", *found[:DIFFERENCES_SHOWN_MAX]]))

    def _markers(self, text: str) -> str:
        markers = re.findall(r"fx-[a-z-]+", text)
        return " ".join(sorted(set(markers)) if self.sorts_markers else markers)

    def _differences(self, expected: Any, actual: Any, where: str) -> Iterator[str]:
        """Yields everything in `expected` that `actual` lacks or has changed."""
        if isinstance(expected, dict) and isinstance(actual, dict):
            for key, value in expected.items():
                if key in actual:
                    yield from self._differences(value, actual[key], f"{where}/{key}")
                elif not (key in self.prose and value == ""):
                    yield f"{where}/{key} is missing"
        elif isinstance(expected, list) and isinstance(actual, list):
            if len(expected) != len(actual):
                yield f"{where} has {len(actual)} rows, expected {len(expected)}"
            else:
                for index, (old, new) in enumerate(zip(expected, actual, strict=True)):
                    yield from self._differences(old, new, f"{where}/{index}")
        elif expected != actual or type(expected) is not type(actual):
            yield f"{where} is {actual!r}, expected {expected!r}"
