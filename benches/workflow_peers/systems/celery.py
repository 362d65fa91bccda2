"""Celery with late acknowledgements, on one Redis that holds the queue and the results."""

from importlib.metadata import version
from typing import Any

import celery
from python_harness.peer_servers import redis_version, start_redis
from python_kit import HOST

from ..job import work
from ..settings import RESULT_TIMEOUT_SECONDS, SLOTS, STEPS, Settings
from .base import System


def total(results: list[int]) -> int:
    return sum(results)


class Celery(System):
    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self.port = settings.ports[0]
        url = f"redis://{HOST}:{self.port}"
        self.app = celery.Celery("bench", broker=f"{url}/0", backend=f"{url}/1")
        self.app.conf.update(task_acks_late=True, task_reject_on_worker_lost=True)
        self.work, self.total = self.app.task(name="work")(work), self.app.task(name="total")(total)

    def versions(self) -> str:
        return f"celery {version('celery')} ({self.options.celery_pool} pool), {redis_version()} (appendfsync {self.options.redis_fsync})"

    def start(self) -> None:
        start_redis(self.servers, self.port, self.options.redis_fsync)
        self.start_worker()

    def run_worker(self) -> None:
        self.app.worker_main(["worker", f"--pool={self.options.celery_pool}", f"--concurrency={SLOTS}", "--loglevel=WARNING"])

    async def connect(self) -> None:
        """Celery connects on first use."""

    async def chain(self, first: int) -> Any:
        steps = [self.work.s(first), *(self.work.s() for _ in range(STEPS - 1))]
        return celery.chain(*steps)().get(RESULT_TIMEOUT_SECONDS)

    async def fan_out(self, first: int, count: int) -> Any:
        children = (self.work.s(number) for number in range(first, first + count))
        return celery.chord(children)(self.total.s()).get(RESULT_TIMEOUT_SECONDS)
