"""Compares one Celery application on Raftsman and on Redis."""

PROCESSES = 16
GROUP_SIZE = 1000
#: It holds the time of the latest start, a counter for each task, and a flag for each process.
COUNTERS_FILE = "counters"
#: The broker that is a Redis with two replicas, for one of which each `delay` waits.
WAITING_PEER = "wait"
