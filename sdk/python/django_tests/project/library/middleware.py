"""Middleware that copies a context variable into each job."""

import contextlib
import contextvars
from collections.abc import Iterator

from raftsman import Job, Middleware

tenant = contextvars.ContextVar("tenant", default="none")


class Tenant(Middleware):
    @contextlib.contextmanager
    def around_submit(self, job: Job) -> Iterator[None]:
        job.options.setdefault("params", {})["tenant"] = tenant.get()
        yield
