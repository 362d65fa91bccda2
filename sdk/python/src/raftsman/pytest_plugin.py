"""The fixtures `raftsman_cluster`, which runs one cluster for a whole pytest session, and `raftsman_recorder`.

def test_shipping(raftsman_cluster):
    with app.tracker:
        assert JobClient().submit(app.ship, Order(7)).result(timeout=10) == "shipped"
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from .dev import DevCluster
    from .testing import RecordingTransport


@pytest.fixture(scope="session")
def raftsman_cluster() -> Iterator[DevCluster]:
    """Starts a cluster on first use. Skips the test if the `raftsman` executable is not found."""
    from .dev import BinaryNotFound, DevCluster  # noqa: PLC0415 (most test sessions do not use this fixture)

    try:
        cluster = DevCluster().__enter__()
    except BinaryNotFound as error:
        pytest.skip(str(error))
    yield cluster
    cluster.__exit__()


@pytest.fixture
def raftsman_recorder() -> Iterator[RecordingTransport]:
    """Makes every client of the process record its submits during one test, instead of sending them."""
    from .testing import RecordingTransport  # noqa: PLC0415

    with RecordingTransport() as recorder:
        yield recorder
