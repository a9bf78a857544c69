"""The event log, read over as many connections as it takes."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping
from dataclasses import dataclass
from datetime import datetime, timezone
from typing import TYPE_CHECKING, Any, NoReturn, cast

from .channel import Channel, Frame, Query, Transport, received
from .errors import Error, Gap
from .pauses import Pauses

if TYPE_CHECKING:
    from .event_types import Lifecycle


@dataclass(frozen=True)
class Event:
    """`metadata` is what LXD's clients get; of a lifecycle event it has the members that are properties here."""

    cursor: str  # give it as `since` to go on after this event; in a cluster at any member
    type: str  # lifecycle, operation, security, logging; on request snapshot and marker
    time: datetime  # of a snapshot or marker: when it was received
    project: str
    member: str  # the server it happened on
    metadata: Mapping[str, Any]
    resource_id: str = ""
    resource_version: int = 0
    operation: str = ""  # the ID of the operation that caused it
    attempt: int = 1  # for a worker: higher if the event is delivered again
    kind: str = ""  # of a snapshot, as is the name
    name: str = ""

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
    def changes(self) -> list[Mapping[str, Any]]:
        """The `path`, `old` and `new` of each changed value, if the reader has asked for them."""
        return list(self.metadata.get("changes", ()))

    @property
    def typed(self) -> Lifecycle:
        """The action, source and context. After a comparison of the action, a type checker knows the fields of the context."""
        return cast("Lifecycle", {"action": self.action, "source": self.source, "context": self.context})

    @property
    def username(self) -> str:
        """Who asked for it; empty: nobody did."""
        return str((self.metadata.get("requestor") or {}).get("username", ""))


def event_of(frame: Frame, cursor: str) -> Event:
    time = datetime.fromisoformat(frame["timestamp"]) if "timestamp" in frame else datetime.now(timezone.utc)
    optional = {name: frame[name] for name in ("resource_id", "resource_version", "operation", "attempt", "kind", "name") if name in frame}
    return Event(frame.get("cursor", cursor), frame["type"], time, frame.get("project", ""), frame.get("location", ""),
                 frame.get("metadata") or {}, **optional)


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


async def raise_gap(channel: Channel, gap: Frame, is_durable: bool) -> NoReturn:
    """A durable subscription first moves past the gap, so that its next reader gets events again."""
    try:
        if is_durable:
            await channel.acknowledge(gap["cursor"])
            await channel.close()
    finally:  # also if the connection is lost, since the daemon may have the acknowledgement
        raise Gap(gap["from"], gap["to"], gap["cursor"])


def _resumed(query: Query, cursor: str) -> Query:
    """A snapshot is requested again until its marker has given a cursor."""
    return {name: value for name, value in query.items() if name != "snapshot"} | {"since": cursor} if cursor else query


async def frames(transport: Transport, query: Query) -> AsyncGenerator[Frame, None]:
    """Yields every frame once, in order. In a durable subscription, asking for the next frame acknowledges the one before."""
    cursor, is_durable = query.get("since", ""), "durable" in query
    pauses, seen = Pauses(transport.address), _Seen(cursor)
    while True:
        try:
            async with transport.open_channel({"cursors": "portable", **_resumed(query, cursor)}) as channel:
                async for frame in received(channel, pauses):
                    if frame["type"] == "gap":
                        if not is_durable or frame["cursor"] != cursor:  # or the reader has asked to continue after it
                            await raise_gap(channel, frame, is_durable)
                    elif not is_durable or frame["type"] == "bookmark" or not seen.has(frame):  # an acknowledgement may have been lost
                        yield frame
                    cursor = frame.get("cursor", cursor)
                    if is_durable and "cursor" in frame:
                        seen.add(cursor)
                        await channel.acknowledge(cursor)
        except Error as why:
            await pauses.after(why)
