"""The lock and the files of the results directory."""

import os
import queue
from contextlib import closing
from pathlib import Path

import pytest

from raftsman._runtime._fail_store import FailStore, move_results


def test_a_closed_store_is_free_while_a_fork_holds_its_lock_file(tmp_path: Path) -> None:
    store = FailStore(tmp_path)
    store.identity("first")
    with os.fdopen(os.dup(store._lock.fileno()), "w"):
        store.close()
        successor = FailStore(tmp_path)
    assert successor.identity("second") == "first"
    successor.close()


def test_files_of_the_application_are_left_alone(tmp_path: Path) -> None:
    files = {"report.json": "{}", "2031-04-05.json": "{}\n{}\n"}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    with closing(FailStore(tmp_path)) as store:
        store.save({"execution": "7"}, [])
        assert list(store.load()) == ["7"]
    with closing(FailStore(tmp_path / "mail")) as store:
        move_results(tmp_path, [store])
    assert {file.name: file.read_text() for file in tmp_path.glob("*.json")} == files


def test_only_results_that_stay_unacknowledged_are_synced(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    synced: queue.SimpleQueue[int] = queue.SimpleQueue()
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.put(os.fstat(descriptor).st_ino))

    def expect_sync(name: str) -> None:
        assert [synced.get(timeout=10), synced.get(timeout=10)] == [(tmp_path / name).stat().st_ino, tmp_path.stat().st_ino]

    with closing(FailStore(tmp_path)) as store:
        store.identity("first")
        expect_sync("identity")
        store.save({"execution": "7"}, [])
        expect_sync("7.json")
        monkeypatch.setattr("raftsman._runtime._fail_store._SYNC_DELAY", 3600)
        store.save({"execution": "8"}, [])
        store.save({"execution": "9"}, [])
        store.remove("8")
    expect_sync("9.json")
    assert synced.empty()
