"""Subscriptions, watches and workers on the bus."""

from __future__ import annotations

import asyncio
import warnings
from collections.abc import AsyncIterator
from typing import Any

from ..channel import Frame, Query
from ..errors import Interrupted
from .connection import Connection
from .errors import Busy, fault_of
from .frames import frame_of, parse_cursor
from .schema import BUS

CREDITS = 1024


class _Inbox(BUS.EventSink.Server):  # type: ignore[misc]
    """The credits, or a worker's prefetch, limit what it holds."""

    def __init__(self, with_changes: bool) -> None:
        self._with_changes = with_changes
        self.batches: asyncio.Queue[list[Frame] | Exception] = asyncio.Queue()

    async def deliver_context(self, context: Any) -> None:
        try:
            self.batches.put_nowait([frame_of(one, self._with_changes) for one in context.params.deliveries])
        except Exception as why:  # pycapnp would report it only to the daemon
            self.batches.put_nowait(why)

    async def ended_context(self, context: Any) -> None:
        self.batches.put_nowait(fault_of(context.params.reason))


def _start(query: Query) -> dict[str, Any]:
    since = query.get("since")
    start: dict[str, Any] = {"now": None} if not since else {"beginning": None} if since == "beginning" else {"cursor": parse_cursor(since)}
    return start | {"snapshot": "snapshot" in query, "portable": "cursors" in query}


def _request(query: Query) -> tuple[str, dict[str, Any]]:
    """Returns the method of EventStream that does what the query does in REST, and its parameters."""
    subjects, types = (query[name].split(",") if name in query else [] for name in ("filter", "type"))
    if "watch" in query:
        return "watch", {"subjects": subjects, "credits": CREDITS}
    filter = {"subjects": subjects, "types": types, "operation": query.get("operation", "")}
    common = {"filter": filter, "start": _start(query), "durable": query.get("durable", "")}
    if "worker" in query:
        return "work", {**common, "prefetch": int(query["prefetch"]), "ackTimeoutMs": 1000 * int(query["ack_timeout"])}
    return "subscribe", {**common, "credits": CREDITS}


class BusChannel:
    def __init__(self, connection: Connection, query: Query) -> None:
        self._connection, self._query = connection, query
        self._is_worker = "worker" in query
        self._subscription: Any = None

    async def frames(self) -> AsyncIterator[Frame]:
        try:
            inbox = await self._subscribe()
            while isinstance(batch := await inbox.batches.get(), list):
                for frame in batch:
                    yield frame
                if not self._is_worker:
                    await self._call("grant", credits=len(batch))
            raise batch
        except Busy as why:
            raise Interrupted(str(why), why.code) from why

    async def acknowledge(self, cursor: str) -> None:
        seq = parse_cursor(cursor)["seq"]
        await (self._call("complete", seqs=[seq]) if self._is_worker else self._call("acknowledge", seq=seq))

    async def retry(self, cursor: str, seconds: float) -> None:
        await self._call("retry", seq=parse_cursor(cursor)["seq"], delayMs=round(1000 * seconds))

    async def close(self) -> None:
        await self._call("close")

    async def _subscribe(self) -> _Inbox:
        connection, query, inbox = self._connection, self._query, _Inbox("changes" in self._query)
        connection.lost.add_done_callback(lambda _: inbox.batches.put_nowait(connection.gone()))
        scope = connection.send(connection.bus, "project", {"name": query["project"]}).project if "project" in query else connection.bus
        method, parameters = _request(query)
        reply = await connection.call(connection.send(scope, "events", {}).events, method, to=inbox, **parameters)
        self._subscription = reply.subscription
        for sentence in reply.warnings:
            warnings.warn(sentence)
        return inbox

    async def _call(self, method: str, **parameters: Any) -> None:
        await self._connection.call(self._subscription, method, **parameters)
