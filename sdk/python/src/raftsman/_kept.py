"""Results on disk, from their end until the cluster has them: one file each, so that a process that dies loses none."""

from __future__ import annotations

import json
import logging
import os
import stat
from pathlib import Path
from typing import IO, Any

from .errors import Refused

logger = logging.getLogger("raftsman")

#: Results and log lines may hold secrets, so only their owner can read them.
_FILE_MODE, _DIRECTORY_MODE = 0o600, 0o700


class Kept:
    """A directory that one live process has."""

    def __init__(self, directory: str | os.PathLike[str]) -> None:
        self._directory = Path(directory)
        self._directory.mkdir(_DIRECTORY_MODE, parents=True, exist_ok=True)
        _restrict(self._directory, _DIRECTORY_MODE)
        for pattern in ("lock", "identity", "*.json", "*.new"):
            for file in self._directory.glob(pattern):
                _restrict(file, _FILE_MODE)
        self._lock = _locked(self._directory / "lock")

    def identity(self, fresh: str) -> str:
        """The one that this directory had before, else a new one."""
        file = self._directory / "identity"
        if not file.exists():
            _write(file, fresh)
        return file.read_text(encoding="utf-8").strip() or fresh

    def load(self) -> dict[str, dict[str, Any]]:
        """What earlier processes could not tell, by execution: `result` and `lines`."""
        kept = {}
        for file in self._directory.glob("*.json"):
            try:
                kept[file.stem] = json.loads(file.read_text(encoding="utf-8"))
            except ValueError:
                logger.warning("%s was not written to its end; its job runs again", file)
                file.unlink()
        return kept

    def keep(self, result: dict[str, Any], lines: list[dict[str, Any]]) -> None:
        """Writes down a result with the lines that are not acknowledged."""
        try:
            _write(self._directory / f"{result['execution']}.json", json.dumps({"result": result, "lines": lines}))
        except OSError as error:
            logger.error("the result of %s is not on disk: %s", result["run_id"], error)

    def forget(self, execution: str) -> None:
        """The cluster has it."""
        (self._directory / f"{execution}.json").unlink(missing_ok=True)

    def close(self) -> None:
        """Another process may have the directory."""
        self._lock.close()


def _restrict(path: Path, mode: int) -> None:
    """Tightens the mode of an existing path. A sticky directory, such as /tmp, is shared on purpose and keeps its mode."""
    try:
        current = path.stat().st_mode
        if stat.S_IMODE(current) != mode and not current & stat.S_ISVTX:
            path.chmod(mode)
    except OSError as error:
        logger.warning("cannot set mode %o on %s, so other users may be able to read results: %s", mode, path, error)


def _create(file: Path) -> IO[str]:
    return open(file, "w", encoding="utf-8", opener=lambda name, flags: os.open(name, flags, _FILE_MODE))


def _write(file: Path, text: str) -> None:
    begun = file.with_suffix(".new")
    with _create(begun) as output:
        output.write(text)
    begun.replace(file)


def _locked(file: Path) -> IO[str]:
    lock = _create(file)
    try:
        import fcntl  # noqa: PLC0415 (Windows has none, and there nobody looks)

        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except ImportError:
        pass
    except OSError:
        lock.close()
        text = f"another live TaskTracker has {file.parent}: give each one a results_dir of its own"
        raise Refused(text, reason="INVALID_ARGUMENT", fields={"results_dir": text}) from None
    return lock
