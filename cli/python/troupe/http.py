"""One request and its reply, or a websocket, on a connection of its own."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import os
import struct
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

from .address import Address
from .errors import Error, Gone

TEXT, BINARY, CLOSE, PING, PONG = 1, 2, 8, 9, 10
TRY_AGAIN = 1013  # why a websocket is closed: the part of the daemon that served it is being restarted

Answer = tuple[asyncio.StreamReader, asyncio.StreamWriter, int, dict[str, str]]  # the connection, the status, the headers


@dataclass(frozen=True)
class Reply:
    status: int
    headers: Mapping[str, str]
    body: bytes

    def envelope(self) -> dict[str, Any]:
        """LXD's: `type`, `metadata`, `operation`. Raises what was refused."""
        try:
            said = json.loads(self.body)
        except ValueError:
            said = None
        if not isinstance(said, dict):
            raise Error(f"The server answered with status {self.status} and no JSON object", self.status)
        if self.status >= 400 or said.get("type") == "error":
            raise Error(str(said.get("error") or f"status {self.status}"), self.status)
        return said


def target_of(path: str, query: Mapping[str, str]) -> str:
    return f"{path}{'&' if '?' in path else '?'}{urlencode(query)}" if query else path


@contextlib.asynccontextmanager
async def _request(address: Address, method: str, target: str, headers: Mapping[str, str], body: bytes = b"") -> AsyncIterator[Answer]:
    """What is lost on the way is `Gone`."""
    reader, writer = await address.connect()
    try:
        if address.token:
            headers = {**headers, "Authorization": f"Bearer {address.token}"}
        lines = [f"{method} {target} HTTP/1.1", f"Host: {address.host}", *(f"{name}: {value}" for name, value in headers.items())]
        writer.write("\r\n".join([*lines, "", ""]).encode() + body)
        await writer.drain()
        status, *fields = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").splitlines()
        address.answered = True
        pairs = (field.partition(":") for field in fields if field)
        yield reader, writer, int(status.split()[1]), {name.lower(): value.strip() for name, _, value in pairs}
    except (OSError, EOFError) as why:
        raise Gone(f"The daemon at {address.where} has exited, or has closed the connection") from why
    finally:
        writer.close()


async def _body(reader: asyncio.StreamReader, headers: Mapping[str, str]) -> bytes:
    if headers.get("transfer-encoding", "").lower() != "chunked":
        return await reader.readexactly(int(headers["content-length"])) if "content-length" in headers else await reader.read()
    chunks = []
    while size := int((await reader.readuntil(b"\r\n")).split(b";")[0], 16):
        chunks.append(await reader.readexactly(size))
        await reader.readexactly(2)
    return b"".join(chunks)


async def request(address: Address, method: str, target: str, body: bytes = b"", headers: Mapping[str, str] | None = None) -> Reply:
    fields = {"Connection": "close", "Content-Length": str(len(body)), **(headers or {})}
    if any(character in value for value in fields.values() for character in "\r\n"):
        raise ValueError("A header must not contain a line break")
    async with _request(address, method, target, fields, body) as (reader, _, status, told):
        return Reply(status, told, b"" if method == "HEAD" else await _body(reader, told))


class Websocket:
    """Messages of JSON, or the bytes of a command or console. The daemon neither masks nor splits its own."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer
        self.closed = 0  # the code with which the server closed it

    async def messages(self) -> AsyncIterator[dict[str, Any]]:
        """Up to its end."""
        async for payload in self.chunks():
            yield json.loads(payload)

    async def chunks(self) -> AsyncIterator[bytes]:
        """Up to its end, or to the empty message that ends a command's output."""
        while True:
            kind, payload = await self._frame()
            if kind == TEXT and not payload:
                return
            if kind in (TEXT, BINARY):
                yield payload
            elif kind == PING:
                await self._send(PONG, payload)
            elif kind == CLOSE:
                self.closed = int.from_bytes(payload[:2], "big")
                return

    async def send(self, message: dict[str, Any]) -> None:
        await self._send(TEXT, json.dumps(message).encode())

    async def write(self, data: bytes) -> None:
        """No bytes: the input of a command has ended."""
        for at in range(0, len(data) or 1, 1 << 15):
            await self._send(BINARY if data else TEXT, data[at:at + (1 << 15)])

    async def close(self) -> None:
        """Returns when the server has read all that was sent. Unread messages are dropped."""
        await self._send(CLOSE, b"")
        while (await self._frame())[0] != CLOSE:
            pass

    async def _frame(self) -> tuple[int, bytes]:
        first, length = await self._reader.readexactly(2)
        if length == 126:
            length = int.from_bytes(await self._reader.readexactly(2), "big")
        elif length == 127:
            length = int.from_bytes(await self._reader.readexactly(8), "big")
        return first & 15, await self._reader.readexactly(length)

    async def _send(self, kind: int, payload: bytes) -> None:
        if self._writer.is_closing():  # asyncio would log each write
            raise ConnectionResetError
        size = len(payload)
        head = bytes([0x80 | kind, 0x80 | size]) if size < 126 else struct.pack(">BBH", 0x80 | kind, 0x80 | 126, size)
        mask = os.urandom(4)  # a client has to
        self._writer.write(head + mask + bytes(byte ^ mask[at % 4] for at, byte in enumerate(payload)))
        await self._writer.drain()


@contextlib.asynccontextmanager
async def websocket(address: Address, target: str) -> AsyncIterator[Websocket]:
    fields = {"Upgrade": "websocket", "Connection": "Upgrade", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": base64.b64encode(os.urandom(16)).decode()}
    async with _request(address, "GET", target, fields) as (reader, writer, status, told):
        if status != 101:
            Reply(status, told, await _body(reader, told)).envelope()  # says why
            raise Error(f"The server answered with status {status} instead of a websocket", status)
        yield Websocket(reader, writer)
