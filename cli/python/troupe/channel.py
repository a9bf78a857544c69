"""A subscription on one connection. Readers, caches and workers use it in the same way over REST and over the bus."""

from __future__ import annotations

import contextlib
import warnings
from collections.abc import AsyncIterator, Mapping
from typing import Any, Protocol

from .address import Address
from .errors import Error, Gone, Interrupted
from .http import TRY_AGAIN, Websocket
from .pauses import Pauses

Query = Mapping[str, str]  # the parameters of GET /1.0/events
Frame = dict[str, Any]  # a message of that websocket


class Channel(Protocol):
    def frames(self) -> AsyncIterator[Frame]:
        """Ends only by raising an `Error`."""

    async def acknowledge(self, cursor: str) -> None:
        """Completes one delivery of a worker, or all deliveries of a reader up to this one."""

    async def retry(self, cursor: str, seconds: float) -> None:
        """Gives a worker's delivery back."""

    async def close(self) -> None:
        """Returns when the daemon has received the acknowledgements."""


class Transport(Protocol):
    address: Address

    def open_channel(self, query: Query) -> contextlib.AbstractAsyncContextManager[Channel]:
        """Subscribes on a new connection."""


async def received(channel: Channel, pauses: Pauses) -> AsyncIterator[Frame]:
    """Yields the frames, and issues the daemon's warnings about the filter."""
    async for frame in channel.frames():
        pauses.reset()
        for sentence in frame.get("warnings", ()):
            warnings.warn(sentence)
        yield frame


class WebsocketChannel:
    def __init__(self, stream: Websocket) -> None:
        self._stream = stream

    async def frames(self) -> AsyncIterator[Frame]:
        failure = None
        async for frame in self._stream.messages():
            if frame["type"] == "error":
                failure = frame
            else:
                yield frame
        if failure is None:
            raise Gone("The daemon has closed the event stream")
        raise (Interrupted if self._stream.closed == TRY_AGAIN else Error)(failure["error"], failure["error_code"])

    async def acknowledge(self, cursor: str) -> None:
        await self._stream.send({"ack": cursor})

    async def retry(self, cursor: str, seconds: float) -> None:
        await self._stream.send({"retry": cursor, "delay": seconds})

    async def close(self) -> None:
        await self._stream.close()
