"""What all scenarios share: a new cluster, a time limit, and cleanup."""

import asyncio
from abc import ABC, abstractmethod
from dataclasses import dataclass, field

from python_harness.cluster import ClusterOptions, running_cluster

from ..driver import Driver, RunOptions
from ..figures import Figures

#: It ends a run whose cluster no longer responds.
TIME_LIMIT_SECONDS = 120


@dataclass(frozen=True, kw_only=True)
class Scenario(ABC):
    #: `KEY=VALUE` for every node.
    settings: tuple[str, ...] = ()
    #: The cluster's limits, by name.
    limits: dict[str, int] = field(default_factory=dict)
    round_trip_ms: int = 0
    delays_syncs: bool = False

    def cluster_options(self) -> ClusterOptions:
        return ClusterOptions(settings=self.settings, round_trip_ms=self.round_trip_ms, delays_syncs=self.delays_syncs)

    def measure(self, options: RunOptions) -> Figures:
        """Runs the scenario on a new cluster. It raises `RuntimeError` if a job is lost or the result is incomplete."""
        seconds = TIME_LIMIT_SECONDS * options.timeout_scale
        with running_cluster(options.binary, self.cluster_options()) as cluster:
            try:
                return asyncio.run(asyncio.wait_for(self._prepare_and_run(Driver(cluster, options)), seconds))
            except TimeoutError:
                cluster.processes.check_running()
                raise RuntimeError(f"it did not finish within {seconds:g} s; on a busy host, raise --timeout-scale") from None

    async def _prepare_and_run(self, driver: Driver) -> Figures:
        try:
            await driver.find_leader()
            if self.limits:
                await driver.set_limits(self.limits)
            return await self.run(driver)
        finally:
            await driver.close()

    @abstractmethod
    async def run(self, driver: Driver) -> Figures:
        """Drives a cluster that has a leader."""
