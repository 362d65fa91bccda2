"""The asyncio version of the JobClient. It runs the blocking calls in a thread pool."""

from __future__ import annotations

import asyncio
import concurrent.futures
import functools
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any, Callable, TypeVar, overload

from ._transport import Cancellation
from .client import JobClient, JobHandle, JobInfo
from .errors import Rejected
from .options import Job, JobOptions, Kind
from .progress import Explanation, StepStatus
from .steps import StepRef, Steps

if TYPE_CHECKING:
    from typing_extensions import Unpack

T = TypeVar("T")

#: The maximum number of concurrent calls. Further calls, including waits for results, queue until a thread is free.
_CALLS_MAX = 256


class AsyncJobClient:
    """An awaitable `JobClient`. It takes the same arguments, and `client` is the underlying `JobClient`."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self.client = JobClient(*args, **kwargs)
        self._threads = concurrent.futures.ThreadPoolExecutor(_CALLS_MAX, "raftsman-call")

    async def submit(
        self, kind: Kind | Steps, payload: Any = None, *, request_id: str | None = None, **options: Unpack[JobOptions]
    ) -> AsyncJobHandle:
        """See `JobClient.submit`."""
        call = functools.partial(self.client.submit, kind, payload, request_id=request_id, **options)
        return AsyncJobHandle(self, await self.call(call))

    async def submit_many(self, jobs: Iterable[Job], *, request_id: str | None = None) -> list[AsyncJobHandle | Rejected]:
        """See `JobClient.submit_many`."""
        results = await self.call(functools.partial(self.client.submit_many, jobs, request_id=request_id))
        return [item if isinstance(item, Rejected) else AsyncJobHandle(self, item) for item in results]

    async def cron(
        self, kind: Kind | Steps, expression: str, payload: Any = None, **options: Unpack[JobOptions]
    ) -> AsyncJobHandle:
        """See `JobClient.cron`."""
        return AsyncJobHandle(self, await self.call(functools.partial(self.client.cron, kind, expression, payload, **options)))

    def job(self, job_id: str) -> AsyncJobHandle:
        """Returns a handle for the job with this id."""
        return AsyncJobHandle(self, self.client.job(job_id))

    async def call(self, call: Callable[[], T]) -> T:
        """Runs any other blocking call in the thread pool: `await client.call(lambda: list(client.client.jobs()))`."""
        return await asyncio.get_running_loop().run_in_executor(self._threads, call)

    async def close(self) -> None:
        """Closes the connections. The threads exit when their calls have finished."""
        self._threads.shutdown(wait=False)
        self.client.close()

    async def __aenter__(self) -> AsyncJobClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class AsyncJobHandle:
    """An awaitable `JobHandle`. `job` is the underlying `JobHandle`."""

    def __init__(self, client: AsyncJobClient, job: JobHandle) -> None:
        self._client, self.job = client, job
        self.id, self.outcome, self.unchanged = job.id, job.outcome, job.unchanged

    @overload
    async def result(self, timeout: float | None = None) -> Any: ...
    @overload
    async def result(self, timeout: float | None = None, *, returns: type[T]) -> T: ...
    async def result(self, timeout: float | None = None, *, returns: Any = Any) -> Any:
        """See `JobHandle.result`. Cancelling the `await` ends the wait and frees its thread; the job continues."""
        cancellation = Cancellation()
        try:
            return await self._client.call(lambda: self.job._result_of(self.job._wait(timeout, cancellation), returns))
        finally:
            cancellation.set()

    async def info(self) -> JobInfo:
        """See `JobHandle.info`."""
        return await self._client.call(self.job.info)

    async def steps(self, *, run_id: str | None = None) -> dict[str, StepStatus]:
        """See `JobHandle.steps`."""
        return await self._client.call(lambda: self.job.steps(run_id=run_id))

    async def explain(self, step: StepRef | None = None, *, run_id: str | None = None) -> Explanation:
        """See `JobHandle.explain`."""
        return await self._client.call(lambda: self.job.explain(step, run_id=run_id))

    async def approve(self, step: StepRef, reason: str = "", *, run_id: str | None = None) -> None:
        """See `JobHandle.approve`."""
        await self._client.call(lambda: self.job.approve(step, reason, run_id=run_id))

    async def reject(self, step: StepRef, reason: str = "", *, run_id: str | None = None) -> None:
        """See `JobHandle.reject`."""
        await self._client.call(lambda: self.job.reject(step, reason, run_id=run_id))

    async def retry(self, reason: str = "", *, rerun: Sequence[StepRef] = (), skip: Sequence[StepRef] = ()) -> str:
        """See `JobHandle.retry`."""
        return await self._client.call(lambda: self.job.retry(reason, rerun=rerun, skip=skip))

    async def cancel(self, reason: str = "") -> str:
        """See `JobHandle.cancel`."""
        return await self._client.call(functools.partial(self.job.cancel, reason))
