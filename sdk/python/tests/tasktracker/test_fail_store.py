"""The lock of the results directory."""

import os
from pathlib import Path

from raftsman._runtime._fail_store import FailStore


def test_a_closed_store_is_free_while_a_fork_holds_its_lock_file(tmp_path: Path) -> None:
    store = FailStore(tmp_path)
    store.identity("first")
    with os.fdopen(os.dup(store._lock.fileno()), "w"):
        store.close()
        successor = FailStore(tmp_path)
    assert successor.identity("second") == "first"
    successor.close()
