"""Node groups: their counts and workers, and the calls that pause or empty them."""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any

from ._api._operation import Operation, Pages, get, post
from ._encoding._time_format import parse_timestamp

if TYPE_CHECKING:
    from .aio import AsyncJobClient
    from .client import JobClient


@dataclass(frozen=True)
class GroupCounts:
    """The runs of a node group. The first four are current, and the others are totals since the group's first job."""

    waiting: int
    """The runs that are not due yet, or that wait for a retry."""
    ready: int
    executing: int
    suspended: int
    succeeded: int
    failed: int
    dead: int
    cancelled: int
    skipped: int

    @staticmethod
    def of(data: dict[str, Any]) -> GroupCounts:
        """Parses a `JobCounts` of the HTTP API."""
        return GroupCounts(*(int(data.get(item.name, 0)) for item in dataclasses.fields(GroupCounts)))


@dataclass(frozen=True)
class GroupPause:
    """Who paused a node group, when and why."""

    by: str
    reason: str
    since: datetime | None


@dataclass(frozen=True)
class GroupInfo:
    """A node group. `workers` counts its online TaskTrackers, and `slots` is their total concurrency."""

    name: str
    paused: GroupPause | None
    workers: int
    slots: int
    counts: GroupCounts
    all: dict[str, Any] = field(repr=False)

    @staticmethod
    def of(data: dict[str, Any]) -> GroupInfo:
        """Parses a `NodeGroup` of the HTTP API."""
        hold = data.get("paused")
        return GroupInfo(
            name=data["name"],
            paused=hold and GroupPause(hold.get("by", ""), hold.get("reason", ""), parse_timestamp(hold.get("since_time"))),
            workers=int(data.get("tasktrackers_online", 0)),
            slots=int(data.get("slots", 0)),
            counts=GroupCounts.of(data.get("counts") or {}),
            all=data,
        )


@dataclass(frozen=True)
class WorkerInfo:
    """An online TaskTracker. Empty `kinds` mean all kinds. `all` holds the complete node as the HTTP API returns it."""

    identity: str
    slots: int
    executing: int
    kinds: list[str]
    labels: dict[str, str]
    draining: bool
    all: dict[str, Any] = field(repr=False)

    @staticmethod
    def of(data: dict[str, Any]) -> WorkerInfo:
        """Parses a `Node` of the HTTP API."""
        return WorkerInfo(
            identity=data["identity"],
            slots=int(data.get("capacity", 0)),
            executing=int(data.get("executing", 0)),
            kinds=data.get("kinds", []),
            labels=data.get("labels", {}),
            draining=data.get("draining", False),
            all=data,
        )


class Group:
    """One node group; see `JobClient.group`. Pausing and resuming require the operator role."""

    def __init__(self, client: JobClient, name: str) -> None:
        self.name = name
        """The name of the node group."""
        self._perform, self._operations = client._perform, _Operations(name)

    def counts(self) -> GroupCounts:
        """Returns the numbers of runs, which are all 0 if the group has no jobs yet."""
        return self._perform(self._operations.counts())

    def workers(self) -> list[WorkerInfo]:
        """Returns the TaskTrackers that are online."""
        return self._perform(self._operations.workers())

    def pause(self, reason: str = "") -> bool:
        """Starts no more runs until `resume`. Running jobs continue. Returns false if the group was already paused."""
        return self._perform(self._operations.change("pause", {"reason": reason}))

    def resume(self) -> bool:
        """Ends a pause. Returns false if the group was not paused."""
        return self._perform(self._operations.change("resume", {}))

    def cancel_waiting(self, reason: str = "") -> int:
        """Cancels the one-shot jobs that have never started, and returns their number.

        Schedules, on-demand jobs, parked runs and steps stay, as do the jobs that are submitted after the call has begun.
        """
        return self._perform(self._operations.cancel_waiting(reason))


class AsyncGroup:
    """The awaitable version of `Group`; see `AsyncJobClient.group`."""

    def __init__(self, client: AsyncJobClient, name: str) -> None:
        self.name = name
        """The name of the node group."""
        self._perform, self._operations = client._perform, _Operations(name)

    async def counts(self) -> GroupCounts:
        """See `Group.counts`."""
        return await self._perform(self._operations.counts())

    async def workers(self) -> list[WorkerInfo]:
        """See `Group.workers`."""
        return await self._perform(self._operations.workers())

    async def pause(self, reason: str = "") -> bool:
        """See `Group.pause`."""
        return await self._perform(self._operations.change("pause", {"reason": reason}))

    async def resume(self) -> bool:
        """See `Group.resume`."""
        return await self._perform(self._operations.change("resume", {}))

    async def cancel_waiting(self, reason: str = "") -> int:
        """See `Group.cancel_waiting`."""
        return await self._perform(self._operations.cancel_waiting(reason))


def list_groups() -> Operation[list[GroupInfo]]:
    """@private The operation of `JobClient.groups`."""
    return [GroupInfo.of(data) for data in (yield get("groups"))["node_groups"]]


class _Operations:
    def __init__(self, name: str) -> None:
        if not name:  # As a filter, it would match every group.
            raise ValueError(f"invalid node group {name!r}; use its name")
        self._name = name

    def counts(self) -> Operation[GroupCounts]:
        return GroupCounts.of((yield get("jobs", "counts", node_group=self._name))["total"])

    def workers(self) -> Operation[list[WorkerInfo]]:
        parameters = {"type": "TASKTRACKER", "node_group": self._name, "online_only": "true", "page_size": 1000}
        return Pages(["nodes"], "nodes", WorkerInfo.of, parameters).fetch_all()

    def change(self, action: str, body: dict[str, Any]) -> Operation[bool]:
        return bool((yield post("groups", self._name, action, body=body))["changed"])

    def cancel_waiting(self, reason: str) -> Operation[int]:
        cancelled, token = 0, ""
        while True:
            response = yield post("groups", self._name, "cancel-waiting", body={"reason": reason, "page_token": token})
            cancelled, token = cancelled + int(response["cancelled"]), response.get("next_page_token", "")
            if not token:
                return cancelled
