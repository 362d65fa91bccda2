"""Text and timestamps for requests and responses."""

import base64
import calendar
import functools
import os
import random
import time

#: Slices of this text rarely overlap within one compressed block.
NOISE = base64.b64encode(os.urandom(3 << 20)).decode()
TIME_FORMAT = "%Y-%m-%dT%H:%M:%S"


def random_text(size: int) -> str:
    """Text that LZ4 cannot shrink much."""
    start = random.randrange(len(NOISE) - size)
    return NOISE[start : start + size]


def format_time(epoch_seconds: float) -> str:
    return time.strftime(TIME_FORMAT, time.gmtime(epoch_seconds)) + f".{int(epoch_seconds * 1000) % 1000:03}Z"


def parse_time(timestamp: str) -> float:
    """Converts an RFC 3339 time in UTC to seconds since the epoch."""
    return parse_whole_seconds(timestamp[:19]) + float("0" + timestamp[19:-1])


@functools.cache
def parse_whole_seconds(timestamp: str) -> int:
    """It is cached because `strptime` is too slow to call for every job."""
    return calendar.timegm(time.strptime(timestamp, TIME_FORMAT))
