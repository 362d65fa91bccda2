"""Where the JobTrackers are, and how to speak to them: in plain text or in TLS, whom to trust, and who one is.

What is not told is taken from the environment, by the same names as in the other SDKs and the command line.
"""

from __future__ import annotations

import ipaddress
import os
import re
import socket
import ssl
import threading
from dataclasses import dataclass, field
from pathlib import Path

from .errors import Refused, redact

_ADDRESS_DEFAULT = "127.0.0.1:5870"
_CONNECT_WITHIN = 1.0
_ADDRESS = re.compile(r"(?:https?://)?(?P<host>\[[0-9A-Fa-f:.%]+\]|[^/@\s,\[\]]+):(?P<port>\d{1,5})/?")


class NotAsItMustBe(OSError):
    """A JobTracker is there and is not spoken to; trying it again changes nothing."""


@dataclass(frozen=True)
class Access:
    """How to reach a cluster. Whatever is `None` is read from the environment.

    `tls` is `off`, `prefer` (plain text with those who have no TLS) or `require`. Unless told it is required if an address
    begins with `https://` or a file is given.
    """

    addresses: str | None = None
    tls: str | None = None
    ca_file: str | None = None
    cert_file: str | None = None
    key_file: str | None = None
    token: str | None = field(default=None, repr=False)
    token_file: str | None = None

    def __repr__(self) -> str:
        shown = ", ".join(f"{name}={value!r}" for name, value in vars(self).items() if name != "token")
        return redact(f"Access({shown})")


class Dialer:
    """Makes connections to JobTrackers."""

    def __init__(self, access: Access) -> None:
        addresses = access.addresses or _given("RAFTSMAN_ADDR") or _ADDRESS_DEFAULT
        listed = [address.strip() for address in addresses.split(",")]
        self.addresses = [_address(text) for text in listed]
        if access.cert_file or access.key_file:
            self._cert, self._key = access.cert_file, access.key_file
        else:
            self._cert, self._key = _given("RAFTSMAN_CERT_FILE"), _given("RAFTSMAN_KEY_FILE")
        if bool(self._cert) != bool(self._key):
            raise _wrong("cert_file", "a certificate and its key belong together; give both files or none")
        self._ca = access.ca_file or _given("RAFTSMAN_CA_FILE")
        https = any(text.startswith("https://") for text in listed)
        self._mode = access.tls or _given("RAFTSMAN_TLS") or ("require" if https or self._ca or self._cert else "off")
        if self._mode not in ("off", "prefer", "require"):
            raise _wrong("tls", f"is {self._mode!r}; give off, prefer or require")
        if https and self._mode == "off":
            raise _wrong("tls", "is off although an address begins with https://")
        self._token, self._token_file = access.token, access.token_file
        if not self._token and not self._token_file:
            self._token_file = _given("RAFTSMAN_TOKEN_FILE")
            self._token = None if self._token_file else _given("RAFTSMAN_TOKEN")
        self._made: tuple[object, ssl.SSLContext] | None = None
        self._making = threading.Lock()
        try:  # Both are read again later; who begins without them has named the wrong file.
            self.bearer()
            if self._mode != "off":
                self._context()
        except OSError as error:
            raise _wrong("access", str(error)) from None

    def bearer(self) -> str | None:
        """What each call on a new connection shows."""
        token = Path(self._token_file).read_text(encoding="utf-8") if self._token_file else self._token
        if not token:
            return None
        token = token.strip()
        if not re.fullmatch(r"[\x21-\x7e]+", token):
            raise NotAsItMustBe("the token has characters that no token has")
        return f"Bearer {token}"

    def connect(self, address: str, *, secret: bool) -> socket.socket:
        """Opens a connection. With `secret` it leaves this machine only in TLS."""
        connection = _open(address)
        try:
            if self._mode != "off":
                try:
                    return self._context().wrap_socket(connection, server_hostname=_host(address))
                except ssl.SSLError as error:
                    connection.close()
                    if self._mode != "prefer" or not _is_no_tls(error):
                        raise NotAsItMustBe(f"no TLS with {address}: {_why(error)}") from None
                    connection = _open(address)
            if secret and not _is_loopback(connection.getpeername()[0]):
                raise NotAsItMustBe(f"a token is not sent to {address} in plain text: use TLS (https://, RAFTSMAN_CA_FILE)")
        except BaseException:
            connection.close()
            raise
        return connection

    def _context(self) -> ssl.SSLContext:
        """Made anew when a file has changed."""
        files = [file for file in (self._ca, self._cert, self._key) if file]
        state = [Path(file).stat().st_mtime_ns for file in files]
        with self._making:
            if self._made is None or self._made[0] != state:
                context = ssl.create_default_context(cafile=self._ca)
                if self._cert:
                    context.load_cert_chain(self._cert, self._key)
                self._made = (state, context)
            return self._made[1]


def _given(name: str) -> str | None:
    return os.environ.get(name) or None


def _wrong(field: str, problem: str) -> Refused:
    return Refused(f"{field}: {problem}", reason="INVALID_ARGUMENT", fields={field: problem})


def _address(text: str) -> str:
    found = _ADDRESS.fullmatch(text)
    if not found or int(found["port"]) > 65535:
        raise _wrong("addresses", f"{text!r} is not an address such as 127.0.0.1:5870")
    return f"{found['host']}:{found['port']}"


def _host(address: str) -> str:
    return address.rpartition(":")[0].strip("[]")


def _open(address: str) -> socket.socket:
    host, port = _host(address), int(address.rpartition(":")[2])
    connection = socket.create_connection((host, port), timeout=_CONNECT_WITHIN)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def _is_loopback(host: str) -> bool:
    ip = ipaddress.ip_address(host.partition("%")[0])
    mapped = ip.ipv4_mapped if isinstance(ip, ipaddress.IPv6Address) else None
    return (mapped or ip).is_loopback


def _is_no_tls(error: ssl.SSLError) -> bool:
    return error.reason in ("WRONG_VERSION_NUMBER", "HTTP_REQUEST", "UNKNOWN_PROTOCOL", "RECORD_LAYER_FAILURE")


def _why(error: ssl.SSLError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"its certificate is not trusted ({error.verify_message}): name its authority in RAFTSMAN_CA_FILE"
    return "it speaks none" if _is_no_tls(error) else str(error)
