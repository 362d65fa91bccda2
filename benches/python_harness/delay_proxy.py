"""A TCP proxy that holds every chunk for half of a round trip, in both directions.

Usage: delay_proxy.py HOST ROUND_TRIP_MS LISTEN_PORT:TARGET_PORT ...
"""

import asyncio
import collections
import functools
import sys

#: Large buffers keep the proxy from limiting the bandwidth.
BUFFER_BYTES = 4 << 20
CHUNK_BYTES_MAX = 1 << 20


async def serve(host: str, round_trip_ms: str, *routes: str) -> None:
    delay_seconds = float(round_trip_ms) / 2000

    async def accept(target: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            far_reader, far_writer = await asyncio.open_connection(host, target, limit=BUFFER_BYTES)
        except OSError:
            writer.close()
            return
        await asyncio.gather(forward(reader, far_writer, delay_seconds), forward(far_reader, writer, delay_seconds))

    for route in routes:
        listen, target = map(int, route.split(":"))
        await asyncio.start_server(functools.partial(accept, target), host, listen, limit=BUFFER_BYTES)
    await asyncio.Event().wait()


async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay_seconds: float) -> None:
    # Timers with equal deadlines fire in any order, so the queue keeps the order of the chunks. An empty chunk ends the stream.
    chunks: collections.deque[bytes] = collections.deque()

    def release() -> None:
        oldest = chunks.popleft()
        if not oldest:
            writer.close()
        elif not writer.is_closing():
            writer.write(oldest)

    while True:
        try:
            chunk = await reader.read(CHUNK_BYTES_MAX)
        except OSError:
            chunk = b""
        chunks.append(chunk)
        asyncio.get_running_loop().call_later(delay_seconds, release)
        if not chunk:
            return


if __name__ == "__main__":
    asyncio.run(serve(*sys.argv[1:]))
