"""The event log, read over as many connections as it takes."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from .address import Address
from .errors import Error, Gap
from .http import TRY_AGAIN, target_of, websocket
from .pauses import Pauses

Frame = dict[str, Any]
NO_EVENTS = {"snapshot", "marker", "bookmark"}


@dataclass(frozen=True)
class Event:
    """`metadata` is what LXD's clients get; of a lifecycle event it has the members that are properties here."""

    cursor: str  # give it as `since` to go on after this event; in a cluster at any member
    type: str  # lifecycle, operation, security, logging
    time: datetime
    project: str
    member: str  # the server it happened on
    metadata: Mapping[str, Any]

    @property
    def action(self) -> str:
        """instance-started; of an operation, its status."""
        return str(self.metadata.get("action") or self.metadata.get("status", ""))

    @property
    def source(self) -> str:
        """/1.0/instances/c1"""
        return str(self.metadata.get("source", ""))

    @property
    def context(self) -> Mapping[str, Any]:
        return self.metadata.get("context") or {}

    @property
    def username(self) -> str:
        """Who asked for it; empty: nobody did."""
        return str((self.metadata.get("requestor") or {}).get("username", ""))


def event_of(frame: Frame, cursor: str) -> Event:
    return Event(frame.get("cursor", cursor), frame["type"], datetime.fromisoformat(frame["timestamp"]),
                 frame.get("project", ""), frame.get("location", ""), frame.get("metadata") or {})


class _Seen:
    """How far a reader has come in each log, and in the events of each cluster member."""

    def __init__(self, cursor: str) -> None:
        self._numbers: dict[str, int] = {}
        self.add(cursor)

    def add(self, cursor: str) -> None:
        for key, number in self._numbers_in(cursor).items():
            self._numbers[key] = max(number, self._numbers.get(key, 0))

    def has(self, event: Frame) -> bool:
        numbers = self._numbers_in(event.get("cursor", ""))
        origin = "/" + event.get("origin", "").partition(":")[0]
        own = [key for key in numbers if key.endswith(origin)] or list(numbers)
        return bool(own) and all(numbers[key] <= self._numbers.get(key, 0) for key in own)

    @staticmethod
    def _numbers_in(cursor: str) -> dict[str, int]:
        log, _, seq = cursor.rpartition(":")
        cluster, *counts = log.partition("@")[2].split(",")
        pairs = [(f"{cluster.partition('.')[0]}/{member}", number) for member, _, number in (count.partition(".") for count in counts)]
        return {key: int(number) for key, number in pairs or [(log, seq)] if number.isdigit()}


async def frames(address: Address, query: Mapping[str, str], since: str, durable: str = "") -> AsyncGenerator[Frame, None]:
    """Every frame once, in order: events, and bookmarks. Who takes the next is done with the one before: a durable subscription
    is told so."""
    if durable and address.others and not durable.startswith("@"):
        raise Error(f'The subscription "{durable}" would belong to one member; with several addresses, name it "@{durable}"')
    pauses, cursor, seen = Pauses(address), since, _Seen(since)
    while True:
        asked = {"cursors": "portable", **query, **({"since": cursor} if cursor else {}), **({"durable": durable} if durable else {})}
        ended = None
        try:
            async with websocket(address, target_of("/1.0/events", asked)) as stream:
                async for frame in stream.messages():
                    pauses.reset()
                    if frame["type"] == "error":
                        ended = Error(frame["error"], frame["error_code"])
                    elif frame["type"] == "gap":
                        raise Gap(frame["from"], frame["to"], frame["cursor"])
                    elif not durable or frame["type"] in NO_EVENTS or not seen.has(frame):  # an acknowledgement may have been lost
                        yield frame
                    cursor = frame.get("cursor", cursor)
                    if durable and "cursor" in frame:
                        seen.add(cursor)
                        await stream.send({"ack": cursor})
                if ended and stream.closed != TRY_AGAIN:
                    raise ended
        except Gap:
            raise
        except Error as why:
            if why is ended:
                raise
            await pauses.after(why)
        else:
            await pauses.after()
