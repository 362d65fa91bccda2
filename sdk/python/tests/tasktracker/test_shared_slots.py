"""Simulates the division of slots, with a cluster that reacts to each offer after a delay."""

from __future__ import annotations

import collections
import itertools

import pytest

from raftsman._runtime._shared_slots import SharedSlots

SLOTS, TICK = 4, 0.01


def simulate(backlogs: list[int], duration: float, delay: float, last_group_period: float = 0) -> list[int]:
    """Returns the jobs that each group starts in a minute. The last group gets at most one dispatch per period."""
    slots, ids = SharedSlots(SLOTS), map(str, itertools.count())
    groups = [slots.add_group(lambda: None) for _ in backlogs]
    started, dispatched, next_dispatch = [0] * len(groups), [0] * len(groups), [0.0] * len(groups)
    arrivals, ends = collections.deque[tuple[float, int]](), collections.deque[tuple[float, int, str]]()
    for now in (tick * TICK for tick in range(1, 6000)):
        while arrivals and arrivals[0][0] <= now:
            index, execution = arrivals.popleft()[1], next(ids)
            dispatched[index] -= 1
            if slots.acquire(groups[index], execution, now):
                started[index] += 1
                ends.append((now + duration, index, execution))
        assert len(ends) <= sum(group.share for group in groups) <= SLOTS
        while ends and ends[0][0] <= now:
            _, index, execution = ends.popleft()
            slots.release(groups[index], execution, now)
        for index, group in enumerate(groups):
            slots.expire(group, now)
            wanted = min(group.offer - len(group.running), backlogs[index] - started[index])
            if dispatched[index] < wanted and now >= next_dispatch[index]:
                dispatched[index] += 1
                arrivals.append((now + delay, index))
                next_dispatch[index] = now + last_group_period * (group is groups[-1])
    if started == backlogs:
        assert {group.offer for group in groups} == {SLOTS}, "an idle worker offers every group all slots"
    return started


@pytest.mark.parametrize("groups", [2, 3, 14])
@pytest.mark.parametrize("duration", [0.05, 2])
def test_busy_groups_share_equally_and_keep_the_slots_in_use(groups: int, duration: float) -> None:
    started = simulate([10**6] * groups, duration, TICK)
    assert min(started) >= 0.6 * max(started)
    assert sum(started) >= 0.9 * SLOTS * 60 / (duration + 2 * TICK)


@pytest.mark.parametrize("groups", [2, 14])
def test_no_group_starves_if_jobs_arrive_after_their_reservations(groups: int) -> None:
    assert min(simulate([10**6] * groups, 0.5, 0.7)) >= 5


def test_a_group_gets_all_slots_back_and_an_idle_worker_has_no_limits() -> None:
    assert simulate([180] + [1] * 13, 1, TICK) == [180] + [1] * 13


def test_a_rate_limited_group_is_not_starved() -> None:
    assert simulate([10**6, 10**6], 1, TICK, last_group_period=5)[-1] >= 3


def test_groups_take_turns_although_their_slot_is_withheld_after_each_job() -> None:
    slots, winners = SharedSlots(1), []
    groups = [slots.add_group(lambda: None) for _ in range(2)]
    for now in range(1, 5):
        offering = [group for group in groups if group.offer]
        (winner,) = [group for group in offering if slots.acquire(group, "job", now)]
        winners.append(winner)
        slots.withhold(1, now)
        assert [group.offer for group in groups] == [0, 0], "the offer falls before the result can attract another job"
        slots.release(winner, "job", now)
        slots.withhold(0, now + 0.9)
    assert winners == groups * 2
