"""Connection settings: JobTracker addresses, TLS and the API token.

Unset values are read from the same environment variables that the other SDKs and the command line use.
"""

import contextlib
import ipaddress
import os
import re
import socket
import ssl
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from ..errors import Rejected, redact
from ._resolver import look_up_ahead, resolve

_ADDRESS_DEFAULT = "127.0.0.1:5870"
CONNECT_TIMEOUT = 1.0
_CLOSED_ERRORS = (ssl.SSLEOFError, ssl.SSLSyscallError, ssl.SSLZeroReturnError)
_ADDRESS = re.compile(r"(?:https?://)?(?P<host>\[[0-9A-Fa-f:.%]+\]|[^/@\s,\[\]]+):(?P<port>\d{1,5})/?")


class ConnectionSetupError(OSError):
    """A TLS or token problem prevents the connection to a JobTracker. Retrying does not help."""


@dataclass(frozen=True)
class Access:
    """The settings for connecting to a cluster. A setting that is `None` is read from the environment.

    `tls` is `off`, `prefer` (falls back to plain text if a JobTracker has no TLS) or `require`. It defaults to `require` if
    an address starts with `https://` or a CA or certificate file is set, and to `off` otherwise.
    """

    addresses: str | None = None
    tls: str | None = None
    ca_file: str | None = None
    cert_file: str | None = None
    key_file: str | None = None
    token: str | None = field(default=None, repr=False)
    token_file: str | None = None

    def __repr__(self) -> str:
        settings = ", ".join(f"{name}={value!r}" for name, value in vars(self).items() if name != "token")
        return redact(f"Access({settings})")


class Dialer:
    """Opens connections to JobTrackers."""

    def __init__(self, access: Access) -> None:
        addresses = access.addresses or _env("RAFTSMAN_ADDR") or _ADDRESS_DEFAULT
        entries = [address.strip() for address in addresses.split(",")]
        self.addresses = [_parse_address(text) for text in entries]
        if access.cert_file or access.key_file:
            self._cert, self._key = access.cert_file, access.key_file
        else:
            self._cert, self._key = _env("RAFTSMAN_CERT_FILE"), _env("RAFTSMAN_KEY_FILE")
        if bool(self._cert) != bool(self._key):
            raise _invalid_setting(
                "cert_file", "a client certificate requires its key; set both cert_file and key_file, or neither"
            )
        self._ca = access.ca_file or _env("RAFTSMAN_CA_FILE")
        https = any(text.startswith("https://") for text in entries)
        self._mode = access.tls or _env("RAFTSMAN_TLS") or ("require" if https or self._ca or self._cert else "off")
        if self._mode not in ("off", "prefer", "require"):
            raise _invalid_setting("tls", f"invalid mode {self._mode!r}; use off, prefer or require")
        if https and self._mode == "off":
            raise _invalid_setting("tls", "TLS is off but an address starts with https://; enable TLS or remove the prefix")
        self._token, self._token_file = access.token, access.token_file
        if not self._token and not self._token_file:
            self._token_file = _env("RAFTSMAN_TOKEN_FILE")
            self._token = None if self._token_file else _env("RAFTSMAN_TOKEN")
        # The files are read again later, and the program may change its directory until then.
        self._ca, self._cert, self._key, self._token_file = (
            file and str(Path(file).absolute()) for file in (self._ca, self._cert, self._key, self._token_file)
        )
        #: Equal for dialers that reach the same JobTrackers with the same credentials.
        self.settings = (*self.addresses, self._mode, self._ca, self._cert, self._key, self._token, self._token_file)
        self._cached_context: tuple[object, ssl.SSLContext] | None = None
        self._context_lock = threading.Lock()
        try:  # Read the token and TLS files once now, so that a wrong path fails early.
            self.authorization()
            self.tls_context()
        except OSError as error:
            raise _invalid_setting("access", str(error)) from None

    def authorization(self) -> str | None:
        """Returns the `Authorization` header for a new connection. The token file is read again each time."""
        token = Path(self._token_file).read_text(encoding="utf-8-sig") if self._token_file else self._token
        if not token:
            return None
        token = token.strip()
        if not re.fullmatch(r"[\x21-\x7e]+", token):
            raise ConnectionSetupError("the token contains invalid characters; only printable ASCII without spaces is allowed")
        return f"Bearer {token}"

    def connect(
        self, address: str, shake_hands: Callable[[ssl.SSLSocket], None], *, has_token: bool, deadline: float
    ) -> socket.socket:
        """Opens a connection. With `has_token`, a plain-text connection is allowed only to a loopback address."""
        self.look_up_others(address)
        connection = _open(address, deadline)
        try:
            if context := self.tls_context():
                try:
                    host = split_address(address)[0]
                    connection = context.wrap_socket(connection, server_hostname=host, do_handshake_on_connect=False)
                    shake_hands(connection)
                    return connection
                except ssl.SSLError as error:
                    connection.close()
                    self.check_fallback(address, error)
                    connection = _open(address, deadline)
            self.check_plain_text(address, connection.getpeername()[0], has_token=has_token)
        except BaseException:
            connection.close()
            raise
        return connection

    def look_up_others(self, address: str) -> None:
        """Prepares a failover from `address`, without waiting."""
        look_up_ahead(split_address(other) for other in self.addresses if other != address)

    def check_fallback(self, address: str, error: ssl.SSLError) -> None:
        """Raises an `OSError` unless plain text may be tried after this failed TLS handshake."""
        if isinstance(error, _CLOSED_ERRORS) or error.reason == "UNEXPECTED_EOF_WHILE_READING":
            # A JobTracker or a proxy that is restarting does this, so the request is retried.
            raise ConnectionResetError("the connection was closed during the TLS handshake") from None
        if self._mode != "prefer" or not _is_plaintext_peer(error):
            raise ConnectionSetupError(f"TLS handshake with {address} failed: {_describe_tls_error(error)}") from None

    def check_plain_text(self, address: str, peer: str, *, has_token: bool) -> None:
        """Raises `ConnectionSetupError` if a token would leave this host unencrypted."""
        if has_token and not _is_loopback(peer):
            raise ConnectionSetupError(f"cannot send a token to {address} in plain text; use TLS (https://, RAFTSMAN_CA_FILE)")

    def tls_context(self) -> ssl.SSLContext | None:
        """Returns the TLS context unless TLS is off, and rebuilds it if one of its files has changed."""
        if self._mode == "off":
            return None
        files = [file for file in (self._ca, self._cert, self._key) if file]
        modified_times = [Path(file).stat().st_mtime_ns for file in files]
        with self._context_lock:
            if self._cached_context is None or self._cached_context[0] != modified_times:
                context = ssl.create_default_context(cafile=self._ca)
                if self._cert:
                    context.load_cert_chain(self._cert, self._key)
                self._cached_context = (modified_times, context)
            return self._cached_context[1]


def _env(name: str) -> str | None:
    return os.environ.get(name) or None


def _invalid_setting(field: str, problem: str) -> Rejected:
    return Rejected(f"{field}: {problem}", reason="INVALID_ARGUMENT", fields={field: problem})


def _parse_address(text: str) -> str:
    match = _ADDRESS.fullmatch(text)
    if not match or int(match["port"]) > 65535:
        raise _invalid_setting("addresses", f"invalid address {text!r}; use host:port, such as 127.0.0.1:5870")
    return f"{match['host']}:{match['port']}"


def split_address(address: str) -> tuple[str, int]:
    """Returns the host and the port of a valid address."""
    host, _, port = address.rpartition(":")
    return host.strip("[]"), int(port)


def _open(address: str, deadline: float) -> socket.socket:
    """`socket.create_connection` would give each address of the host the whole timeout."""
    failure: OSError = TimeoutError("timed out")
    for family, kind, protocol, _, peer in resolve(split_address(address)):
        if (remaining := deadline - time.monotonic()) <= 0:
            break
        try:
            with contextlib.ExitStack() as on_failure:
                connection = on_failure.enter_context(socket.socket(family, kind, protocol))
                connection.settimeout(min(remaining, CONNECT_TIMEOUT))
                connection.connect(peer)
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                on_failure.pop_all()
                return connection
        except OSError as error:
            failure = error
    raise failure


def _is_loopback(host: str) -> bool:
    ip = ipaddress.ip_address(host.partition("%")[0])
    mapped = ip.ipv4_mapped if isinstance(ip, ipaddress.IPv6Address) else None
    return (mapped or ip).is_loopback


def _is_plaintext_peer(error: ssl.SSLError) -> bool:
    return error.reason in ("WRONG_VERSION_NUMBER", "HTTP_REQUEST", "UNKNOWN_PROTOCOL", "RECORD_LAYER_FAILURE")


def _describe_tls_error(error: ssl.SSLError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"the server's certificate is not trusted ({error.verify_message}); set RAFTSMAN_CA_FILE to its CA"
    return "the server does not use TLS" if _is_plaintext_peer(error) else str(error)
