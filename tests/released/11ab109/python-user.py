"""A program written against the Python SDK of release 11ab109. RAFTSMAN_ADDR names an empty cluster."""

import asyncio
from datetime import date

from raftsman import AsyncJobClient, Failed, Gate, JobClient, JobContext, JobFailed, Steps, TaskTracker

tracker = TaskTracker(concurrency=4)


@tracker.job("split")
def split(ctx: JobContext, text: str) -> None:
    ctx.emit(text.splitlines())


@tracker.job("count")
def count(line: str) -> int:
    if not line:
        raise Failed("empty line")
    return len(line.split())


@tracker.job("total")
def total(ctx: JobContext) -> int:
    return sum(child.result(int) for child in ctx.inputs(count))


async def count_async(line: str) -> int:
    async with AsyncJobClient() as client:
        return await (await client.submit(count, line)).result()


def main() -> None:
    client = JobClient(request_timeout=30)
    assert client.submit(count, "to be", gate=Gate("lines", concurrency=1), gate_key="acme").result() == 2
    assert client.submit(Steps().then(split).each(count, parallel=2).then(total), "to be\nor not to be").result() == 6
    assert asyncio.run(count_async("one")) == 1
    try:
        client.submit(count, "").result()
    except JobFailed as error:
        assert "empty line" in str(error), error
    else:
        raise AssertionError("the job with an empty line did not fail")
    client.calendars().set("office", holidays={date(2090, 1, 1): "New Year"})
    assert client.cron("payroll", "0 0 9 25 * ? 2090", task_id="payroll", calendar="office").cancel() == "CANCELLED"


if __name__ == "__main__":
    with tracker:
        main()
    print("ok: the Python program of 11ab109")
