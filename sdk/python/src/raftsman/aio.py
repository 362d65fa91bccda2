"""The asyncio version of the JobClient. It performs the same operations on asyncio sockets."""

import asyncio
import concurrent.futures
import inspect
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Sequence
from datetime import datetime
from typing import Any, Generic, Literal, NoReturn, Unpack, overload

from ._api import _job_operations, _submit
from ._api._async_transport import AsyncTransport
from ._api._job_operations import NOT_GIVEN
from ._api._operation import Operation, Pages, perform, perform_async
from ._support import _guesses
from ._support._typing import AsyncReturns, Payload, Plain, Result, Returns, Typed, Value
from .arguments import rebind
from .calendars import AsyncCalendars
from .checkpoints import RunCheckpoints
from .client import JobClient, JobHandle, _Settings
from .context import JobContext
from .errors import Rejected
from .feedback import AsyncListener, Feedback
from .gates import AsyncGates
from .groups import AsyncGroup, GroupInfo, list_groups
from .job_info import JobInfo, JobResult, LogLine, LogPage
from .options import Job, JobOptions, Kind, SubmitOptions
from .progress import Backfill, Child, Explanation, StepStatus
from .schedules import AsyncSchedules
from .steps import StepRef, Steps

#: The maximum number of functions that `AsyncJobClient.call` runs at a time.
_CALLS_MAX = 256


class AsyncJobClient(Generic[Typed]):
    """An awaitable `JobClient`, with the same arguments and calls. `client` is a blocking client with the same settings.

    Every call can be cancelled. A submit that is cancelled while it is queued is never sent. One that has been sent may
    still take effect, so repeat it with the same `request_id`.

    The `outbox` function runs on the event loop, and its result is awaited if it is awaitable.
    """

    @overload
    def __init__(
        self: AsyncJobClient[Literal[True]],
        addresses: str | None = None,
        *,
        typed_results: Literal[True],
        **settings: Unpack[_Settings],
    ) -> None: ...
    @overload
    def __init__(
        self: AsyncJobClient[bool], addresses: str | None = None, *, typed_results: bool = False, **settings: Unpack[_Settings]
    ) -> None: ...
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self.client: JobClient[Any] = JobClient(*args, **kwargs)
        self._transport = AsyncTransport()
        self._threads = concurrent.futures.ThreadPoolExecutor(_CALLS_MAX, "raftsman-call")

    # One overload for each shape of a job function lets type checkers compare the payload with its parameter.
    @overload
    async def submit(
        self, kind: Callable[[JobContext, Payload], AsyncReturns[Value]], payload: Payload, **options: Unpack[SubmitOptions]
    ) -> AsyncJobHandle[Value, Typed]: ...
    @overload
    async def submit(
        self, kind: Callable[[Payload, JobContext], AsyncReturns[Value]], payload: Payload, **options: Unpack[SubmitOptions]
    ) -> AsyncJobHandle[Value, Typed]: ...
    @overload
    async def submit(
        self, kind: Callable[[JobContext], AsyncReturns[Value]], payload: Any = None, **options: Unpack[SubmitOptions]
    ) -> AsyncJobHandle[Value, Typed]: ...
    @overload
    async def submit(
        self, kind: Callable[[Payload], AsyncReturns[Value]], payload: Payload, **options: Unpack[SubmitOptions]
    ) -> AsyncJobHandle[Value, Typed]: ...
    @overload
    async def submit(
        self, kind: Callable[[], AsyncReturns[Value]], payload: None = None, **options: Unpack[SubmitOptions]
    ) -> AsyncJobHandle[Value, Typed]: ...
    @overload
    async def submit(
        self, kind: Callable[[JobContext, Payload], Returns[Value]], payload: Payload, **options: Unpack[SubmitOptions]
    ) -> AsyncJobHandle[Value, Typed]: ...
    @overload
    async def submit(
        self, kind: Callable[[Payload, JobContext], Returns[Value]], payload: Payload, **options: Unpack[SubmitOptions]
    ) -> AsyncJobHandle[Value, Typed]: ...
    @overload
    async def submit(
        self, kind: Callable[[JobContext], Returns[Value]], payload: Any = None, **options: Unpack[SubmitOptions]
    ) -> AsyncJobHandle[Value, Typed]: ...
    @overload
    async def submit(
        self, kind: Callable[[Payload], Returns[Value]], payload: Payload, **options: Unpack[SubmitOptions]
    ) -> AsyncJobHandle[Value, Typed]: ...
    @overload
    async def submit(
        self, kind: Callable[[], Returns[Value]], payload: None = None, **options: Unpack[SubmitOptions]
    ) -> AsyncJobHandle[Value, Typed]: ...
    @overload
    async def submit(
        self, kind: str | Steps, payload: Any = None, **options: Unpack[SubmitOptions]
    ) -> AsyncJobHandle[Any, Typed]: ...
    # A submit with a transaction has no handle.
    @overload
    async def submit(
        self,
        kind: Callable[[JobContext, Payload], object],
        payload: Payload,
        *,
        transaction: object,
        **options: Unpack[JobOptions],
    ) -> None: ...
    @overload
    async def submit(
        self,
        kind: Callable[[Payload, JobContext], object],
        payload: Payload,
        *,
        transaction: object,
        **options: Unpack[JobOptions],
    ) -> None: ...
    @overload
    async def submit(
        self,
        kind: Callable[[JobContext], object] | str | Steps,
        payload: Any = None,
        *,
        transaction: object,
        **options: Unpack[JobOptions],
    ) -> None: ...
    @overload
    async def submit(
        self, kind: Callable[[Payload], object], payload: Payload, *, transaction: object, **options: Unpack[JobOptions]
    ) -> None: ...
    @overload
    async def submit(
        self, kind: Callable[[], object], payload: None = None, *, transaction: object, **options: Unpack[JobOptions]
    ) -> None: ...
    async def submit(
        self,
        kind: Kind | Steps,
        payload: Any = None,
        *_: NoReturn,
        request_id: str | None = None,
        transaction: object = NOT_GIVEN,
        **options: Unpack[JobOptions],
    ) -> AsyncJobHandle | None:
        """See `JobClient.submit`."""
        if _:
            raise TypeError(_guesses.SEVERAL_PAYLOADS)
        if transaction is not NOT_GIVEN:
            await self._insert([Job(kind, payload, **options)], transaction, request_id)
            return None
        result = await self._perform(_submit.submit(self.client._submitter, Job(kind, payload, **options), request_id))
        return self._handle_for(kind, result)

    def outbox_json(self, kind: Kind | Steps, payload: Any = None, **options: Unpack[JobOptions]) -> str:
        """See `JobClient.outbox_json`. It needs no `await`."""
        return self.client.outbox_json(kind, payload, **options)

    async def cron(
        self, kind: Kind | Steps, expression: str, payload: Any = None, **options: Unpack[JobOptions]
    ) -> AsyncJobHandle:
        """See `JobClient.cron`."""
        return await self.submit(kind, payload, **_submit.cron_options(expression, options))

    @overload
    async def submit_many(self, jobs: Iterable[Job], *, request_id: str | None = None) -> list[AsyncJobHandle | Rejected]: ...
    @overload
    async def submit_many(self, jobs: Iterable[Job], *, transaction: object) -> None: ...
    async def submit_many(
        self, jobs: Iterable[Job], *, request_id: str | None = None, transaction: object = NOT_GIVEN
    ) -> list[AsyncJobHandle | Rejected] | None:
        """See `JobClient.submit_many`."""
        batch = list(jobs)
        if transaction is not NOT_GIVEN:
            await self._insert(batch, transaction, request_id)
            return None
        results = await self._perform(_submit.submit_many(self.client._submitter, batch, request_id))
        return [
            item if isinstance(item, Rejected) else self._handle_for(job._bound or job.kind, item)
            for job, item in zip(batch, results, strict=False)
        ]

    def job(self, job_id: str) -> AsyncJobHandle:
        """See `JobClient.job`."""
        return AsyncJobHandle(self, self.client.job(job_id))

    async def task(self, task_id: str, node_group: str | None = None) -> AsyncJobHandle:
        """See `JobClient.task`."""
        return self.job(await self._perform(_job_operations.find_task(node_group or self.client.node_group, task_id)))

    async def signal_task(
        self, task_id: str, name: str, payload: Any = None, *, node_group: str | None = None, request_id: str | None = None
    ) -> str:
        """See `JobClient.signal_task`."""
        group = node_group or self.client.node_group
        return await self._perform(_job_operations.signal_task(task_id, name, payload, node_group=group, request_id=request_id))

    def jobs(self, **filters: Any) -> AsyncIterator[JobInfo]:
        """See `JobClient.jobs`. Use it with `async for`."""
        return self._iterate(_job_operations.jobs(filters))

    def group(self, name: str | None = None) -> AsyncGroup:
        """See `JobClient.group`."""
        return AsyncGroup(self, self.client.node_group if name is None else name)

    async def groups(self) -> list[GroupInfo]:
        """See `JobClient.groups`."""
        return await self._perform(list_groups())

    @property
    def schedules(self) -> AsyncSchedules:
        """See `JobClient.schedules`."""
        return AsyncSchedules(self)

    def gates(self, node_group: str | None = None) -> AsyncGates:
        """See `JobClient.gates`."""
        return AsyncGates(self, node_group or self.client.node_group)

    def calendars(self) -> AsyncCalendars:
        """See `JobClient.calendars`."""
        return AsyncCalendars(self)

    def listen(self, group: str, handler: Callable[[Feedback], Any], *, concurrency: int = 8) -> AsyncListener:
        """See `JobClient.listen`. The handler runs on the current event loop, and background threads poll for feedback."""
        return AsyncListener(lambda blocking: self.client.listen(group, blocking, concurrency=concurrency), handler)

    async def call[T](self, call: Callable[[], T]) -> T:
        """Runs a blocking function in a thread. No other call of this client needs it."""
        return await asyncio.get_running_loop().run_in_executor(self._threads, call)

    async def close(self) -> None:
        """Waits for queued submits, and closes the connections. The threads of `call` exit when their functions have returned."""
        self._threads.shutdown(wait=False)
        try:
            await self._transport.close()
        finally:
            self.client.close()

    async def __aenter__(self) -> AsyncJobClient[Typed]:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _insert(self, jobs: Sequence[Job], transaction: object, request_id: str | None) -> None:
        with self.client._outbox.inserts(jobs, transaction, request_id) as inserts:
            for insert in inserts:
                if inspect.isawaitable(result := insert()):
                    await result

    def _handle_for(self, kind: Kind | Steps, result: dict[str, Any]) -> AsyncJobHandle:
        return AsyncJobHandle(self, self.client._handle_for(kind, result))

    async def _perform[T](self, operation: Operation[T]) -> T:
        if recorder := self.client._recorder:
            return perform(operation, recorder._respond)
        router, timeout = self.client._transport.router, self.client.request_timeout
        return await perform_async(operation, lambda request: self._transport.call(router, request, timeout))

    async def _iterate[T](self, pages: Pages[T] | None) -> AsyncIterator[T]:
        token = None
        while pages and token != "":
            page, token = await self._perform(pages.fetch(token))
            for item in page:
                yield item


class AsyncJobHandle(Generic[Result, Typed]):
    """An awaitable `JobHandle`. `job` is a blocking handle for the same job."""

    def __init__(self, client: AsyncJobClient, job: JobHandle) -> None:
        self._client, self.job = client, job
        self.id, self.outcome, self.revision, self.unchanged = job.id, job.outcome, job.revision, job.unchanged

    @overload
    async def result(  # type: ignore[overload-overlap]
        self: AsyncJobHandle[Value, Literal[True]], timeout: float | None = None, *, run_id: str | None = None
    ) -> Value: ...
    @overload
    async def result(self: AsyncJobHandle[Plain, bool], timeout: float | None = None, *, run_id: str | None = None) -> Plain: ...
    @overload
    async def result(self, timeout: float | None = None, *, run_id: str | None = None) -> Any: ...
    @overload
    async def result[T](self, timeout: float | None = None, *, returns: type[T], run_id: str | None = None) -> T: ...
    async def result(self, timeout: float | None = None, *, returns: Any = NOT_GIVEN, run_id: str | None = None) -> Any:
        """See `JobHandle.result`. Cancelling the `await` ends the wait; the job continues."""
        return await self._client._perform(_job_operations.result(self.id, timeout, returns, self.job._function, run_id))

    async def wait(self, timeout: float | None = None, *, run_id: str | None = None) -> JobResult:
        """See `JobHandle.wait`."""
        return await self._client._perform(_job_operations.wait(self.id, timeout, run_id))

    async def info(self) -> JobInfo:
        """See `JobHandle.info`."""
        return await self._client._perform(_job_operations.info(self.id))

    @overload
    def logs(self) -> AsyncIterator[LogLine]: ...
    @overload
    def logs(self, *, after: str | None) -> Coroutine[Any, Any, LogPage]: ...
    def logs(self, *, after: str | None = NOT_GIVEN) -> AsyncIterator[LogLine] | Coroutine[Any, Any, LogPage]:
        """See `JobHandle.logs`. Use it with `async for`, or await it if you pass `after`."""
        if after is NOT_GIVEN:
            return self._client._iterate(_job_operations.logs(self.id))
        return self._client._perform(_job_operations.logs_after(self.id, after))

    async def steps(self, *, run_id: str | None = None) -> dict[str, StepStatus]:
        """See `JobHandle.steps`."""
        return await self._client._perform(_job_operations.steps(self.id, run_id))

    async def children(
        self, step: StepRef = "shards", *, only: Literal["ACTIVE", "SUCCEEDED", "FAILED"] | None = None, run_id: str | None = None
    ) -> AsyncIterator[Child]:
        """See `JobHandle.children`. Use it with `async for`."""
        async for child in self._client._iterate(
            await self._client._perform(_job_operations.children(self.id, step, only, run_id))
        ):
            yield child

    async def explain(self, step: StepRef | None = None, *, run_id: str | None = None) -> Explanation:
        """See `JobHandle.explain`."""
        return await self._client._perform(_job_operations.explain(self.id, step, run_id))

    async def checkpoints(self, name: str | None = None, *, run_id: str | None = None) -> RunCheckpoints:
        """See `JobHandle.checkpoints`."""
        return await self._client._perform(_job_operations.checkpoints(self.id, name, run_id))

    async def signal(self, name: str, payload: Any = None, *, run_id: str | None = None, request_id: str | None = None) -> str:
        """See `JobHandle.signal`."""
        return await self._client._perform(_job_operations.signal(self.id, name, payload, run_id=run_id, request_id=request_id))

    async def approve(self, step: StepRef, reason: str = "", *, run_id: str | None = None) -> None:
        """See `JobHandle.approve`."""
        await self._client._perform(_job_operations.decide_approval(self.id, step, run_id, "resume", reason))

    async def reject(self, step: StepRef, reason: str = "", *, run_id: str | None = None) -> None:
        """See `JobHandle.reject`."""
        await self._client._perform(_job_operations.decide_approval(self.id, step, run_id, "reject", reason))

    async def backfill(
        self,
        start: datetime,
        end: datetime,
        *,
        parallel: int = 1,
        missing: bool = False,
        allow_repeat: bool = False,
        priority: int | None = None,
        dry_run: bool = False,
        request_id: str | None = None,
    ) -> Backfill[AsyncJobHandle]:
        """See `JobHandle.backfill`."""
        fields = {"parallel": parallel, "missing": missing, "priority": priority, "dry_run": dry_run}
        return await self._client._perform(
            _job_operations.backfill(
                self.id, (start, end), self._client.job, request_id=request_id, allow_repeat=allow_repeat, **fields
            )
        )

    async def cancel(self, reason: str = "") -> str:
        """See `JobHandle.cancel`."""
        return await self._client._perform(_job_operations.change(self.id, "cancel", reason))

    async def terminate(self, reason: str = "", *, run_id: str | None = None, cleanup: bool = False) -> str:
        """See `JobHandle.terminate`."""
        return await self._client._perform(_job_operations.terminate(self.id, reason, run_id, cleanup=cleanup))

    async def suspend(self, reason: str = "") -> str:
        """See `JobHandle.suspend`."""
        return await self._client._perform(_job_operations.change(self.id, "suspend", reason))

    async def resume(self, reason: str = "") -> str:
        """See `JobHandle.resume`."""
        return await self._client._perform(_job_operations.change(self.id, "resume", reason))

    async def trigger(
        self,
        reason: str = "",
        *,
        payload: Any = NOT_GIVEN,
        content_type: str | None = None,
        params: dict[str, str] | None = None,
    ) -> str:
        """See `JobHandle.trigger`."""
        return await self._client._perform(
            _job_operations.trigger(
                self.id,
                reason,
                payload=rebind(self.job._bound, payload),
                content_type=content_type,
                params=params,
            )
        )

    async def start_run(
        self,
        reason: str = "",
        *,
        payload: Any = NOT_GIVEN,
        content_type: str | None = None,
        params: dict[str, str] | None = None,
        request_id: str | None = None,
    ) -> str:
        """See `JobHandle.start_run`."""
        overrides = {"payload": rebind(self.job._bound, payload), "content_type": content_type, "params": params}
        return await self._client._perform(_job_operations.start_run(self.id, reason, request_id=request_id, **overrides))

    async def retry(
        self,
        reason: str = "",
        *,
        include_failed: bool = False,
        rerun: Sequence[StepRef] = (),
        skip: Sequence[StepRef] = (),
        from_start: bool = False,
        allow_repeat: bool = False,
    ) -> str:
        """See `JobHandle.retry`."""
        return await self._client._perform(
            _job_operations.retry(
                self.id, reason, rerun, skip, from_start=from_start, include_failed=include_failed, allow_repeat=allow_repeat
            )
        )

    async def dismiss(self, reason: str = "") -> str:
        """See `JobHandle.dismiss`."""
        return await self._client._perform(_job_operations.dismiss(self.id, reason))

    async def delete(self, reason: str = "") -> str:
        """See `JobHandle.delete`."""
        return await self._client._perform(_job_operations.delete_job(self.id, reason))

    async def update(
        self, *, payload: Any = NOT_GIVEN, expected_revision: int = 0, reason: str = "", **options: Unpack[JobOptions]
    ) -> str:
        """See `JobHandle.update`."""
        payload = rebind(self.job._bound, payload)
        return await self._client._perform(
            _job_operations.update(self.id, reason, payload=payload, expected_revision=expected_revision, options=options)
        )
