"""One session of Cap'n Proto RPC."""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter
from collections.abc import AsyncIterator, Mapping
from typing import Any

import capnp

from ..address import Address
from ..errors import Gone
from .errors import Fault, Unavailable, Unsupported, fault_of
from .schema import BUS

TRAVERSAL_WORDS_MAX = 1 << 32  # every read of a field counts, also a repeated one

_kj_loops: dict[asyncio.AbstractEventLoop, contextlib.AsyncExitStack] = {}
_users: Counter[asyncio.AbstractEventLoop] = Counter()


@contextlib.asynccontextmanager
async def shared_kj_loop() -> AsyncIterator[None]:
    """pycapnp allows one event loop of its own in each of asyncio's, so all clients share it."""
    loop = asyncio.get_running_loop()
    if loop not in _kj_loops:
        stack = contextlib.AsyncExitStack()
        await stack.enter_async_context(capnp.kj_loop())
        _kj_loops[loop] = stack
    _users[loop] += 1
    try:
        yield
    finally:
        _users[loop] -= 1
        if not _users[loop]:
            del _users[loop]
            await _kj_loops.pop(loop).aclose()


class _CopyingTransport:
    """pycapnp 2.0 writes views of memory that it then frees, while asyncio may still have them queued."""

    def __init__(self, writer: asyncio.StreamWriter) -> None:
        self._writer = writer

    def write(self, data: memoryview) -> None:
        if not self._writer.is_closing():  # asyncio would log each write
            self._writer.write(bytes(data))

    def close(self) -> None:
        if not self._writer.is_closing():
            self._writer.transport.abort()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._writer.transport, name)


def _stream_of(writer: asyncio.StreamWriter) -> Any:
    """Hands a connection over to pycapnp. Its public functions connect by themselves, and hide the server's certificate."""
    streams: list[Any] = []
    protocol = capnp.AsyncIoStream._connect(streams.append)
    writer.transport.set_protocol(protocol)
    protocol.connection_made(_CopyingTransport(writer))
    return streams[0]


class Connection:
    def __init__(self, writer: asyncio.StreamWriter, where: str) -> None:
        self._where = where
        self._stream = _stream_of(writer)
        self._rpc = capnp.TwoPartyClient(self._stream, traversal_limit_in_words=TRAVERSAL_WORDS_MAX)
        self.bus = self._rpc.bootstrap().cast_as(BUS.Bus)
        self.has_keys = False
        self.lost: asyncio.Future[None] = self._rpc.on_disconnect()

    def send(self, capability: Any, method: str, parameters: Mapping[str, Any]) -> Any:
        """Returns a promise, whose capabilities can be called at once."""
        if self.lost.done():
            raise self.gone()
        request = getattr(capability, f"{method}_request")()
        try:
            request.from_dict(parameters)
        except capnp.KjException as why:
            raise TypeError(f'An argument of "{method}" does not fit its field: {why.description}') from None
        return request.send()

    async def call(self, capability: Any, method: str, /, **parameters: Any) -> Any:
        try:
            return await self.send(capability, method, parameters)
        except capnp.KjException as why:
            if why.type == "DISCONNECTED":
                raise self.gone() from None
            raise fault_of(why.description, Unsupported if why.type == "UNIMPLEMENTED" else Fault) from None

    def gone(self) -> Gone:
        return Gone(f"The daemon at {self._where} has exited, or has closed the connection")

    def close(self) -> None:
        self.lost.cancel()
        self._stream.close()
        self._rpc.close()


async def _log_in(address: Address) -> Connection:
    _, writer = await address.connect()
    where = (address, *address.others)[address.turn].where
    if writer.is_closing():
        raise Gone(f"The daemon at {where} has closed the connection")
    connection = Connection(writer, where)
    try:
        if address.token:
            connection.bus = (await connection.call(connection.bus, "login", token=address.token)).bus
        reply = await connection.call(connection.bus, "server")  # also shows whether the daemon has accepted the client
        connection.has_keys = "troupe_watch" in reply.server.apiExtensions
    except Unavailable as why:
        connection.close()
        raise Gone(f"{where}: {why}") from why
    except BaseException:
        connection.close()
        raise
    address.answered = True
    return connection


async def connect(address: Address) -> Connection:
    """Connects to the first member that serves the client. A member without a quorum accepts a connection, but no call."""
    for _ in address.others:
        try:
            return await _log_in(address)
        except Gone:
            address.skip()
    return await _log_in(address)
