"""Where the daemon is, and who we are to it."""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

from .errors import Error, Gone

LINE_BYTES_MAX = 1 << 16
TCP_USER_TIMEOUT = 18  # the type stubs of older mypy releases lack it

# Who only listens notices within a minute that the network is gone.
KEPT_ALIVE = (
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 30),
    (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 10),
    (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3),
)
# With another member to go to: within 11 seconds, also while sent data is unacknowledged.
KEPT_ALIVE_WITH_OTHERS = (
    *KEPT_ALIVE,
    (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 5),
    (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 2),
    (socket.IPPROTO_TCP, TCP_USER_TIMEOUT, 11_000),
)
MEMBER_CONNECT_SECONDS = 5

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]
File = str | os.PathLike[str]


@dataclass(frozen=True)
class Listener:
    """The form of the addresses of one API, and their defaults."""

    scheme: str
    port: int
    socket: str


REST = Listener("https://", 8443, "unix.socket")
BUS = Listener("tls://", 8447, "bus.socket")


@dataclass
class Address:
    """A unix socket, or with `tls` a host and port. `server_certificate`: the only one that is taken, in DER."""

    where: str
    host: str
    port: int = 0
    tls: ssl.SSLContext | None = None
    server_certificate: bytes | None = None
    answered: bool = False  # a daemon that did once is waited for when it has gone
    others: list[Address] = field(default_factory=list)  # more members of the same cluster
    token: str = field(default="", repr=False)  # a bearer token
    turn: int = 0  # which of them is tried first; 0: this one

    def skip(self) -> None:
        """The next connection begins with another member."""
        self.turn = (self.turn + 1) % (1 + len(self.others))

    async def connect(self) -> Streams:
        """To the first member that answers."""
        if not self.others:
            return await self._connect(KEPT_ALIVE)
        members, first, problems = [self, *self.others], self.turn, []
        for turn in (*range(first, len(members)), *range(first)):
            try:
                streams: Streams = await asyncio.wait_for(members[turn]._connect(KEPT_ALIVE_WITH_OTHERS), MEMBER_CONNECT_SECONDS)
            except Gone as why:
                problems.append(str(why))
            except asyncio.TimeoutError:
                problems.append(f"No daemon answers at {members[turn].where}: Connection timed out")
            else:
                self.turn = turn
                return streams
        raise Gone("; ".join(problems))

    async def _connect(self, options: Sequence[tuple[int, int, int]]) -> Streams:
        try:
            if self.tls is None:
                return await asyncio.open_unix_connection(self.where, limit=LINE_BYTES_MAX)
            reader, writer = await asyncio.open_connection(self.host, self.port, ssl=self.tls, limit=LINE_BYTES_MAX)
        except ssl.SSLError as why:
            raise Error(f"{self.where}: {why.reason or why}") from why
        except OSError as why:
            raise Gone(f"No daemon answers at {self.where}: {why.strerror or why}") from why
        for option in options:
            writer.get_extra_info("socket").setsockopt(*option)
        shown = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
        if self.server_certificate not in (None, shown):
            writer.transport.abort()
            raise Error(f"{self.where} presents a different certificate than expected")
        return reader, writer


def default_socket(listener: Listener = REST) -> str:
    return os.path.join(os.environ.get("TROUPE_DIR", "/var/lib/troupe"), listener.socket)


def address_of(urls: str | Sequence[str] | None, certificate: File | None, key: File | None, server_certificate: File | None,
               listener: Listener = REST) -> Address:
    """Of one daemon, or of several members of a cluster."""
    if urls is None or isinstance(urls, str):
        return _address_of(urls, certificate, key, server_certificate, listener)
    if not urls:
        raise ValueError("The list of addresses is empty")
    first, *others = (_address_of(url, certificate, key, server_certificate, listener) for url in urls)
    first.others = others
    return first


def _address_of(url: str | None, certificate: File | None, key: File | None, server_certificate: File | None, listener: Listener) -> Address:
    """`url`: SCHEME://HOST:PORT, or a socket's path, also as unix:PATH; None: the daemon's usual socket."""
    if url is None or not url.startswith(listener.scheme):
        if certificate or key or server_certificate:
            raise ValueError(f"Certificates require an address that starts with {listener.scheme}")
        path = (url or default_socket(listener)).removeprefix("unix:")
        return Address(where="/" + path.lstrip("/") if path.startswith("//") else path, host="unix")
    parts = urlsplit(url)
    if not parts.hostname:
        raise ValueError(f'"{url}" names no host')
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    expected = None
    if server_certificate is None:
        tls.load_default_certs()
    else:  # that very certificate says who the server is, whatever name is in it: `Address.connect` compares it
        expected = ssl.PEM_cert_to_DER_cert(Path(server_certificate).read_text())
        tls.check_hostname = False
        tls.verify_mode = ssl.CERT_NONE
    if certificate is not None:
        tls.load_cert_chain(certificate, key)
    return Address(url, parts.hostname, parts.port or listener.port, tls, expected)
