"""Tests the parser with the responses that JobTrackers and proxies send, and with broken ones."""

from __future__ import annotations

import pytest

from raftsman._api._http import ProtocolError, ResponseParser, encode_request

OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"Transfer-Encoding: Chunked\r\n\r\n"


def parse(data: bytes, piece_bytes: int) -> ResponseParser:
    parser = ResponseParser()
    pieces = [data[start : start + piece_bytes] for start in range(0, len(data), piece_bytes)]
    assert any(parser.feed(piece) for piece in [*pieces, b""])
    return parser


@pytest.mark.parametrize(
    ("data", "status", "text", "can_reuse"),
    [
        (OK + b"Content-Length:  3 \r\n\r\n\xe5\xae\x89", 200, "安", True),
        (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 503\ncontent-length: 0\n\n", 503, "", True),
        (b"HTTP/1.1 204 No Content\r\n\r\n", 204, "", True),
        (CHUNKED + b"2;x=y\r\na\n\r\nA\r\n0123456789\r\n0\r\nTrailer: t\r\n\r\n", 200, "a\n0123456789", True),
        (OK + b"Connection: Close\r\nContent-Length: 1\r\n\r\na", 200, "a", False),
        (b"HTTP/1.0 200 OK\r\nContent-Length: 1\r\n\r\na", 200, "a", False),
        (OK + b"\r\nuntil the end", 200, "until the end", False),
    ],
)
def test_a_response_is_parsed_however_it_is_split(data: bytes, status: int, text: str, can_reuse: bool) -> None:
    for piece_bytes in range(1, len(data) + 1):
        parser = parse(data, piece_bytes)
        assert (parser.response().status, parser.response().text, parser.can_reuse_connection) == (status, text, can_reuse)


def test_a_connection_with_surplus_bytes_is_not_reused() -> None:
    assert not parse(OK + b"Content-Length: 1\r\n\r\nab", 100).can_reuse_connection


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"", "closed before"),
        (OK + b"Content-Length: 2\r\n\r\na", "closed before"),
        (CHUNKED + b"1\r\na\r\n", "closed before"),
        (b"SSH-2.0\r\n\r\n", "invalid status line"),
        (OK + b"Content-Length: -1\r\n\r\n", "invalid content length"),
        (CHUNKED + b"-1\r\n", "invalid chunk size"),
        pytest.param(OK + b"a: b\r\n" * 20_000, "more than 65536 bytes", id="endless head"),
    ],
)
def test_a_broken_response_is_a_connection_error(data: bytes, message: str) -> None:
    with pytest.raises(ProtocolError, match=message):
        parse(data, 30_000)


@pytest.mark.parametrize(("address", "host"), [("[fe80::1%1]:5870", b"[fe80::1]:5870"), ("bü.test:1", b"xn--b-eha.test:1")])
def test_the_host_header_is_ascii_and_has_no_zone(address: str, host: bytes) -> None:
    assert b"\r\nHost: %b\r\n" % host in encode_request("GET", "/", address, {}, None)
