"""A module that only JOB_MODULES names."""

from raftsman.django import get_tracker


@get_tracker().job("report")
def report() -> str:
    return "reported"
