"""One of the workers that share a durable subscription."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from .channel import Channel, Query, Transport, received
from .errors import Error, Gone
from .events import Event, event_of, raise_gap
from .pauses import Pauses
from .tasks import cancel_all
from .work_queue import back_off, log


@dataclass(frozen=True)
class Worker:
    handler: Callable[[Event], Awaitable[object]]
    concurrency: int
    timeout: int

    async def run(self, transport: Transport, query: Query) -> None:
        query = {**query, "worker": "1", "prefetch": str(self.concurrency), "ack_timeout": str(self.timeout)}
        pauses = Pauses(transport.address)
        while True:
            try:
                async with transport.open_channel(query) as channel:
                    await self._serve(channel, pauses)
            except Error as why:
                await pauses.after(why)

    async def _serve(self, channel: Channel, pauses: Pauses) -> None:
        """The end of the connection cancels the handlers, because their events go to other workers."""
        running: set[asyncio.Task[None]] = set()
        try:
            async for frame in received(channel, pauses):
                if frame["type"] == "gap":
                    await raise_gap(channel, frame, is_durable=True)
                if frame["type"] != "bookmark":
                    task = asyncio.create_task(self._answer(channel, event_of(frame, "")))
                    running.add(task)
                    task.add_done_callback(running.discard)
        finally:
            await cancel_all(running)

    async def _answer(self, channel: Channel, event: Event) -> None:
        is_done = await self._handle(event)
        with contextlib.suppress(Gone, OSError):  # _serve notices the lost connection too
            await (channel.acknowledge(event.cursor) if is_done else channel.retry(event.cursor, back_off(event.attempt)))

    async def _handle(self, event: Event) -> bool:
        try:
            async with asyncio.timeout(self.timeout):
                await self.handler(event)
        except Exception:
            log.exception("The handler has failed for the event %s in attempt %d", event.cursor, event.attempt)
            return False
        return True
