"""The client's process of one system. It starts the servers and the worker, and runs the workloads.

Its argument is the settings as JSON. It appends each result to a file at once, so that a later timeout does not lose it.
"""

import dataclasses
import json
import os
import sys
import traceback
from collections.abc import Callable, Coroutine

from python_kit import reserve_port

from .isolation import configure_namespaces
from .job import ledger
from .settings import RESULTS_FILE, WORKLOADS, Settings
from .systems import load_system
from .systems.base import System
from .workloads import Workloads

#: Restate needs the most.
PORTS_PER_SYSTEM = 4


def main(workloads: Callable[[System], Coroutine[object, None, None]]) -> None:
    settings = Settings.from_json(sys.argv[1])
    configure_namespaces(settings)
    system = load_system(dataclasses.replace(settings, ports=[reserve_port() for _ in range(PORTS_PER_SYSTEM)]))
    ledger.open(system.folder)
    try:
        record(system, "versions", system.versions())
        system.start()
        system.run(workloads(system))
    except Exception as error:  # noqa: BLE001 (each SDK has its own exceptions)
        traceback.print_exc()
        record(system, "error", repr(error))
    finally:
        system.stop()
    # The finalizers of some SDKs would try to reconnect to the stopped server.
    os._exit(0)


async def run_workloads(system: System) -> None:
    workloads = Workloads(system)
    await system.connect()
    await workloads.warm_up()
    for name in sorted(system.options.workloads, key=WORKLOADS.index):
        try:
            figures = await workloads.run(name)
            record(system, name, {figure: round(value, 3) for figure, value in figures.items()})
        except Exception as error:  # noqa: BLE001 (each SDK has its own exceptions)
            traceback.print_exc()
            record(system, name, {"error": repr(error)})


def record(system: System, key: str, value: object) -> None:
    with (system.folder / RESULTS_FILE).open("a") as file:
        print(json.dumps({key: value}), file=file)


if __name__ == "__main__":
    main(run_workloads)
