"""The daemon's message bus."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import subprocess
from collections.abc import AsyncIterator, Sequence
from typing import Any

from ..address import BUS, File, address_of
from ..channel import Channel, Query
from ..errors import Error
from ..subscriber import Subscriber
from ..tasks import cancel_all
from . import schema
from .channel import BusChannel
from .connection import Connection, connect, shared_kj_loop
from .handles import Handle, Route
from .operations import Operation

CHUNK_BYTES = 1 << 16


async def _write_input(stdin: Handle, data: bytes) -> None:
    with contextlib.suppress(Error):  # a command need not read its input, and Process.wait reports a lost connection
        for at in range(0, len(data), CHUNK_BYTES):
            await stdin.write(data[at:at + CHUNK_BYTES])
        await stdin.end()


class Client(Subscriber):
    """A daemon, for use in `async with`. Calls share one connection, which is replaced when it is lost. Each subscription has its own.

    The arguments are those of `troupe.Client`, but an address is the path of bus.socket or tls://HOST:PORT. `bus` is the root handle."""

    def __init__(self, address: str | Sequence[str] | None = None, *, certificate: File | None = None, key: File | None = None,
                 server_certificate: File | None = None, project: str = "default", token: str = "") -> None:
        self.address = address_of(address, certificate, key, server_certificate, BUS)
        self.address.token = token.strip()
        self.project = project
        self.bus = Handle(Route(self), schema.BUS.Bus.schema)
        self._exits = contextlib.AsyncExitStack()
        self._is_open = False
        self._connections: set[Connection] = set()
        self._shared: Connection | None = None
        self._connecting = asyncio.Lock()

    async def __aenter__(self) -> Client:
        async with contextlib.AsyncExitStack() as exits:
            await exits.enter_async_context(shared_kj_loop())
            exits.callback(self._close)
            self._is_open = True
            await self.connection()
            self._exits = exits.pop_all()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._exits.aclose()

    def operation(self, id: str) -> Operation:
        return Operation(self, id, self.project)

    async def exec(self, instance: str, command: Sequence[str], *, stdin: bytes = b"", **options: Any) -> subprocess.CompletedProcess[bytes]:
        """Runs a command in an instance of the client's project. `options` are fields of ExecInstance. A cancellation kills the command."""
        stdout, stderr = bytearray(), bytearray()
        handle = self.bus.project(self.project).instances().get(instance)
        started = await handle.exec({"command": command, **options}, stdout.extend, stderr.extend)
        writing = asyncio.create_task(_write_input(started["stdin"], stdin))
        try:
            ended = await started["process"].wait()
        except asyncio.CancelledError:
            with contextlib.suppress(Error):  # it has ended already
                await started["process"].signal(int(signal.SIGKILL))
            raise
        finally:
            await cancel_all([writing])
        if ended["lost"]:
            raise Error(f"{ended['lost']} bytes of the command's output were not read in time")
        return subprocess.CompletedProcess(command, ended["exit_code"], bytes(stdout), bytes(stderr))

    async def connection(self) -> Connection:
        """Returns the connection for calls."""
        async with self._connecting:
            if self._shared and self._shared.lost.done():
                self._drop(self._shared)
                self._shared = None
            self._shared = self._shared or await self._connect()
            return self._shared

    @contextlib.asynccontextmanager
    async def open_channel(self, query: Query) -> AsyncIterator[Channel]:
        connection = await self._connect()
        try:
            yield BusChannel(connection, query)
        finally:
            self._drop(connection)

    async def _connect(self) -> Connection:
        if not self._is_open:
            raise RuntimeError('A troupe.bus.Client works only inside "async with"')
        connection = await connect(self.address)
        self._connections.add(connection)
        return connection

    def _drop(self, connection: Connection) -> None:
        self._connections.discard(connection)
        connection.close()

    def _close(self) -> None:
        self._is_open = False
        for connection in list(self._connections):
            self._drop(connection)
