"""The lock and the files of the results directory."""

import os
from contextlib import closing
from pathlib import Path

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
