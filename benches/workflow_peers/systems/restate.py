"""Restate with one node and default durability. Its server starts only in a private network namespace."""

import asyncio
import json
import logging
import urllib.request
from importlib.metadata import version
from typing import Any

import restate
from python_kit import HOST, run

from ..installation import RESTATE
from ..isolation import RESTATE_NEEDS_NAMESPACE, is_isolated
from ..job import work
from ..settings import STEPS, Settings
from .base import CheckpointingSystem

#: The number of calls in flight. It keeps the worker busy, and stays within the connection pool of the HTTP client.
CALLS_MAX = 64

# Restate chooses a handler's serialisation by its annotations. A plain `dict` is passed as JSON without conversion.
service = restate.Service("bench")


@service.handler(name="child")
async def handle_child(ctx: restate.Context, number: int) -> int:
    return int(work(number))


async def step(number: int) -> int:
    return int(work(number))


@service.handler(name="chain")
async def handle_chain(ctx: restate.Context, number: int) -> int:
    for _ in range(STEPS):
        number = await ctx.service_call(handle_child, arg=number)
    return number


@service.handler(name="checkpointed")
async def handle_checkpointed(ctx: restate.Context, number: int) -> int:
    for _ in range(STEPS):
        number = await ctx.run_typed("step", step, number=number)
    return number


@service.handler(name="fan_out")
async def handle_fan_out(ctx: restate.Context, span: dict) -> int:  # type: ignore[type-arg]
    calls = [ctx.service_call(handle_child, arg=number) for number in range(span["first"], span["first"] + span["count"])]
    return sum([await call for call in calls])


class Restate(CheckpointingSystem):
    blocking = False

    def __init__(self, settings: Settings) -> None:
        if not is_isolated(settings):
            raise RuntimeError(RESTATE_NEEDS_NAMESPACE)
        super().__init__(settings)
        self.ingress_port, self.admin_port, self.fabric_port, self.service_port = settings.ports

    def versions(self) -> str:
        return f"restate-sdk {version('restate-sdk')}, {run(RESTATE, '--version').strip()}, 1 node"

    def start(self) -> None:
        config = self.folder / "restate.toml"
        config.write_text(f"""
            base-dir = "{self.folder / "restate"}"
            node-name = "n1"
            disable-telemetry = true
            log-filter = "warn"
            listen-mode = "tcp"
            bind-ip = "{HOST}"
            bind-port = {self.fabric_port}
            advertised-host = "{HOST}"
            [ingress]
            bind-address = "{HOST}:{self.ingress_port}"
            [admin]
            bind-address = "{HOST}:{self.admin_port}"
            disable-web-ui = true
        """)
        self.servers.spawn("restate", RESTATE, "--no-logo", "--config-file", config)
        self.start_worker()
        self.workers.wait_for_port(self.service_port)
        body = json.dumps({"uri": f"http://{HOST}:{self.service_port}"}).encode()
        register = urllib.request.Request(f"http://{HOST}:{self.admin_port}/deployments", body, {"content-type": "application/json"})
        self.wait_for_success("the service is registered", lambda: urllib.request.urlopen(register, timeout=10).close())
        health = f"http://{HOST}:{self.ingress_port}/restate/health"
        self.wait_for_success("Restate is healthy", lambda: urllib.request.urlopen(health, timeout=10).close())

    def run_worker(self) -> None:
        # This turns the access log off, because no other worker logs a line per job.
        logging.disable(logging.INFO)
        asyncio.run(restate.serve(restate.app([service]), host=HOST, port=self.service_port))

    async def connect(self) -> None:
        # The client stays open for as long as its context manager is referenced.
        self._client_context = restate.create_client(f"http://{HOST}:{self.ingress_port}")
        self.client: Any = await self._client_context.__aenter__()

    async def chain(self, first: int) -> Any:
        return await self.client.service_call(handle_chain, first, idempotency_key=f"chain-{first}")

    async def checkpointed_chains(self, firsts: list[int]) -> list[Any]:
        calls = asyncio.Semaphore(CALLS_MAX)

        async def call(first: int) -> Any:
            async with calls:
                return await self.client.service_call(handle_checkpointed, first, idempotency_key=f"checkpointed-{first}")

        return await asyncio.gather(*map(call, firsts))

    async def fan_out(self, first: int, count: int) -> Any:
        return await self.client.service_call(handle_fan_out, {"first": first, "count": count}, idempotency_key=f"fan-{first}")
