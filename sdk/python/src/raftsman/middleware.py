"""Middleware: application code that runs around every submit and every execution."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Iterable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .context import JobContext
    from .options import Job


class Middleware:
    """The base class of middleware. Override one or more methods; each returns a context manager.

        class Tenant(Middleware):
            @contextlib.contextmanager
            def around_submit(self, job):
                job.options.setdefault("params", {})["tenant"] = tenant.get()
                yield

    Pass instances as `middleware=[...]` to a `JobClient`, an `AsyncJobClient` or a `TaskTracker`. The first is outermost. One
    instance serves many jobs concurrently.
    """

    def around_submit(self, job: Job) -> contextlib.AbstractContextManager[object]:  # noqa: ARG002
        """Wraps the submit of one job, including each job of a batch and each schedule of a TaskTracker.

        `job` is a copy whose `kind` is a string and whose `options` include all defaults. Change it before the `yield`, or
        raise `Rejected` to reject it. A failed submit raises its error at the `yield`, and that error cannot be suppressed.
        """
        return contextlib.nullcontext()

    def around_execute(self, ctx: JobContext) -> contextlib.AbstractContextManager[object]:  # noqa: ARG002
        """Wraps one execution, in the thread, task or process of the job: decoding, the function, and encoding its result.

        The job's exception is raised at the `yield`. Raise another, such as `Failed`, to change the outcome. If the exception
        is suppressed, the job succeeds without a result. `Parked` is not a failure, and the run waits in any case.
        """
        return contextlib.nullcontext()

    def around_execute_async(self, ctx: JobContext) -> contextlib.AbstractAsyncContextManager[object]:
        """Wraps one execution of an async job. It defaults to `around_execute`; override it if the middleware must `await`."""
        return _as_async(self.around_execute(ctx))


@contextlib.asynccontextmanager
async def _as_async(manager: contextlib.AbstractContextManager[object]) -> AsyncIterator[None]:
    with manager:
        yield


def check_middleware(middleware: Iterable[Middleware]) -> list[Middleware]:
    """@private Returns the middleware as a list. Raises `TypeError` for anything else, such as a class."""
    checked = list(middleware)
    for item in checked:
        if not isinstance(item, Middleware):
            raise TypeError(f"{item!r} is not middleware; pass an instance of a subclass of raftsman.Middleware")
    return checked
