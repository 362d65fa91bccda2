"""Stored results are private, and tokens are never printed."""

from __future__ import annotations

import stat
import traceback
from pathlib import Path
from typing import Any

import pytest

from raftsman import Access, JobClient, Rejected
from raftsman._runtime._fail_store import FailStore

SECRET = "0123456789abcdef" * 4


@pytest.mark.parametrize("exists", [False, True])
def test_only_the_owner_can_read_stored_results(tmp_path: Path, exists: bool) -> None:
    directory = tmp_path / "results"
    if exists:
        directory.mkdir()
        directory.chmod(0o755)
        for name in ("lock", "identity", "1.json", "2.new"):
            (directory / name).write_text("{}")
            (directory / name).chmod(0o644)
    store = FailStore(directory)
    store.identity("w1")
    store.save({"execution": "2", "run_id": "2.0/0"}, [])
    store.close()
    assert stat.S_IMODE(directory.stat().st_mode) == 0o700
    assert {stat.S_IMODE(file.stat().st_mode) for file in directory.iterdir()} == {0o600}


@pytest.mark.parametrize("setting", ["token_file", "addresses", "ca_file", "tls"])
def test_a_token_in_the_wrong_setting_is_not_printed(setting: str) -> None:
    settings: Any = {setting: f"rft_abcdefgh_{SECRET}"}
    with pytest.raises(Rejected) as raised:
        JobClient(access=Access(**settings))
    printed = "".join(traceback.format_exception(raised.type, raised.value, raised.tb))
    assert SECRET not in f"{printed} {raised.value.fields} {Access(**settings)}"
