"""The FailStore: keeps each result in a file until the cluster acknowledges it, so that it survives a crash or a power cut."""

import contextlib
import json
import logging
import os
import stat
import sys
import threading
from collections.abc import Collection
from pathlib import Path
from typing import IO, Any

from ..errors import Rejected

if sys.platform != "win32":  # The directory is not locked on Windows.
    import fcntl

logger = logging.getLogger("raftsman")

#: Results and log lines may hold secrets, so only their owner can read them.
_FILE_MODE, _DIRECTORY_MODE = 0o600, 0o700
#: How many seconds a result stays unsynced. Most are acknowledged sooner, and every sync slows down other users of the disk.
_SYNC_DELAY = 0.1


class FailStore:
    """A results directory. A file lock ensures that only one process uses it at a time."""

    def __init__(self, directory: str | os.PathLike[str]) -> None:
        self._directory = Path(directory)
        self._directory.mkdir(_DIRECTORY_MODE, parents=True, exist_ok=True)
        _restrict(self._directory, _DIRECTORY_MODE)
        for pattern in ("lock", "identity", "[0-9]*.json", "*.new"):
            for file in self._directory.glob(pattern):
                _restrict(file, _FILE_MODE)
        self._lock, self._pid = _acquire_lock(self._directory / "lock"), os.getpid()
        #: The names of the files that the next sync covers, and the timer of that sync.
        self._unsynced: set[str] = set()
        self._sync_timer: threading.Timer | None = None
        self._sync_lock = threading.Lock()

    def identity(self, default: str) -> str:
        """Returns the identity that is stored in the directory. If there is none, stores and returns `default`."""
        file = self._directory / "identity"
        if not file.exists():
            _write_atomically(file, default)
            self._sync([file.name])
        return file.read_text(encoding="utf-8").strip() or default

    def load(self) -> dict[str, dict[str, Any]]:
        """Returns the `result` and `lines` that earlier processes could not deliver, by execution id."""
        stored = {}
        for file in _result_files(self._directory):
            try:
                record = stored[file.stem] = json.loads(file.read_text(encoding="utf-8"))
                if "error_origin" in record:  # Some stored files have it beside the result.
                    record["result"]["error_origin"] = record.pop("error_origin")
            except ValueError:
                logger.warning("discarding incomplete result file %s; its job will run again", file)
                file.unlink()
        return stored

    def save(self, result: dict[str, Any], lines: list[dict[str, Any]]) -> None:
        """Stores a result together with its unacknowledged log lines."""
        name, record = f"{result['execution']}.json", {"result": result, "lines": lines}
        try:
            _write_atomically(self._directory / name, json.dumps(record))
        except OSError as error:
            logger.error("failed to save the result of run %s to disk: %s", result["run_id"], error)
            return
        with self._sync_lock:
            self._unsynced.add(name)
            if not self._sync_timer:
                timer = threading.Timer(_SYNC_DELAY, self._sync_unacknowledged)
                timer.name, timer.daemon = "raftsman-sync", True
                with contextlib.suppress(RuntimeError):  # No thread can start. A later save or `close` syncs the file.
                    timer.start()
                    self._sync_timer = timer

    def remove(self, execution: str) -> None:
        """Deletes a result that the cluster has acknowledged."""
        with self._sync_lock:
            self._unsynced.discard(f"{execution}.json")
        try:
            (self._directory / f"{execution}.json").unlink(missing_ok=True)
        except OSError as error:
            logger.error("failed to delete the stored result of execution %s: %s", execution, error)

    def size(self) -> int:
        """Returns the size of the stored results in bytes."""
        size = 0
        for file in _result_files(self._directory):
            with contextlib.suppress(OSError):  # The result may have been acknowledged meanwhile.
                size += file.stat().st_size
        return size

    def close(self) -> None:
        """Releases the directory for another process."""
        if self._pid == os.getpid():
            self._sync_unacknowledged()
        # Closing the file does not end the lock while a fork has a copy of it. A fork must not end its parent's lock.
        if sys.platform != "win32" and self._pid == os.getpid() and not self._lock.closed:
            fcntl.flock(self._lock, fcntl.LOCK_UN)
        self._lock.close()

    def _sync_unacknowledged(self) -> None:
        with self._sync_lock:
            if self._sync_timer:
                self._sync_timer.cancel()
            names, self._unsynced, self._sync_timer = self._unsynced, set(), None
        self._sync(names)

    def _sync(self, names: Collection[str]) -> None:
        """Flushes the files that still exist, and then their directory entries. Windows cannot sync a directory."""
        try:
            for name in names:
                _flush(self._directory / name, os.O_WRONLY)
            if names and sys.platform != "win32":
                _flush(self._directory, os.O_RDONLY)
        except OSError as error:
            logger.error("failed to sync the results in %s, so a power failure may lose them: %s", self._directory, error)


def move_results(source: Path, stores: list[FailStore]) -> None:
    """Moves the results of a directory that is no longer in use to each of `stores`, together with their identity.

    A result does not name its node group. The cluster ignores it from every group but its own.
    """
    if not stores or not _result_files(source):
        return
    # If the directory is locked, its own TaskTracker sends the results.
    with contextlib.suppress(Rejected), contextlib.closing(FailStore(source)):
        files, identity = _result_files(source), source / "identity"
        for store in stores:
            # The cluster accepts the result of a running execution only from the identity that received it.
            needs_identity = identity.exists() and not _result_files(store._directory)
            moved = [identity, *files] if needs_identity else files
            for file in moved:
                _write_atomically(store._directory / file.name, file.read_text(encoding="utf-8"))
            store._sync([file.name for file in moved])
        for file in [*files, identity]:
            file.unlink(missing_ok=True)
        logger.info("sending %d results stored in %s; other node groups may report them as ignored", len(files), source)


def _result_files(directory: Path) -> list[Path]:
    """Returns the files that are named after an execution. Other files belong to the application."""
    return [file for file in directory.glob("*.json") if file.stem.isdecimal()]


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


def _write_atomically(file: Path, text: str) -> None:
    temporary = file.with_suffix(".new")
    with _create(temporary) as output:
        output.write(text)
    temporary.replace(file)


def _flush(path: Path, flags: int) -> None:
    with contextlib.suppress(FileNotFoundError):  # The result may have been acknowledged meanwhile.
        descriptor = os.open(path, flags)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def _acquire_lock(file: Path) -> IO[str]:
    lock = _create(file)
    try:
        if sys.platform != "win32":
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        lock.close()
        text = f"{file.parent} is locked by another TaskTracker; give each TaskTracker its own results_dir"
        raise Rejected(text, reason="INVALID_ARGUMENT", fields={"results_dir": text}) from None
    return lock
