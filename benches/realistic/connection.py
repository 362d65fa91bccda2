"""A minimal HTTP/1.1 client. The driver shares the cores with the cluster, so it must cost little."""

import asyncio
import json
import urllib.parse
from typing import Any

from python_kit import HOST

Json = dict[str, Any]

#: The statuses that the API documents as retryable.
RETRYABLE = (409, 429, 503, 504)
#: Larger than any response, so that reading never pauses the socket.
BUFFER_BYTES = 16 << 20


class Connection:
    """One keep-alive connection, which opens on first use and carries one request at a time."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def get(self, path: str, **parameters: str | int) -> Json:
        return await self._call("GET", f"{path}?{urllib.parse.urlencode(parameters)}")

    async def post(self, path: str, body: Json, idempotency_key: str | None = None) -> Json:
        return await self._call("POST", path, json.dumps(body).encode(), idempotency_key)

    async def _call(self, method: str, path: str, body: bytes = b"", idempotency_key: str | None = None) -> Json:
        """Retries until the request succeeds or is rejected. The workload's time limit bounds the retries."""
        while True:
            try:
                status, data = await self.request(method, path, body, idempotency_key)
            except (OSError, asyncio.IncompleteReadError):
                self.close()
                status, data = 503, b""
            if status == 200:
                response: Json = json.loads(data)
                return response
            if status not in RETRYABLE:
                raise RuntimeError(f"{path} returned {status}: {data[:300].decode(errors='replace')}")
            await asyncio.sleep(0.05)

    async def request(self, method: str, path: str, body: bytes = b"", idempotency_key: str | None = None) -> tuple[int, bytes]:
        """Makes one attempt, and returns the status and the body."""
        if self._streams is None:
            self._streams = await asyncio.open_connection(HOST, self._port, limit=BUFFER_BYTES)
        reader, writer = self._streams
        head = f"{method} {path} HTTP/1.1\r\nhost: {HOST}\r\ncontent-type: application/json\r\n"
        if idempotency_key:
            head += f"idempotency-key: {idempotency_key}\r\n"
        writer.write(f"{head}content-length: {len(body)}\r\n\r\n".encode() + body)
        return await read_response(reader)

    def close(self) -> None:
        if self._streams:
            self._streams[1].close()
        self._streams = None


async def read_response(reader: asyncio.StreamReader) -> tuple[int, bytes]:
    head = (await reader.readuntil(b"\r\n\r\n")).lower()
    status = int(head.split(b" ", 2)[1])
    _, has_length, rest = head.partition(b"content-length:")
    if has_length:
        return status, await reader.readexactly(int(rest.partition(b"\r")[0]))
    chunks = []
    while size := int(await reader.readuntil(b"\r\n"), 16):
        chunks.append((await reader.readexactly(size + 2))[:-2])
    await reader.readuntil(b"\r\n")
    return status, b"".join(chunks)
