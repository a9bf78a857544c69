"""A local copy of resources, which a watch keeps current."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from .channel import Frame, Query, Transport, received
from .errors import Error, Interrupted
from .pauses import Pauses

BUSY = 409  # a watch has no other conflict


@dataclass(frozen=True)
class Resource:
    url: str
    kind: str  # instance, storage-volume
    project: str
    name: str  # with those of its parents: c1/snap0
    id: str
    version: int
    object: Mapping[str, Any]  # the stored fields of its GET


class Change(NamedTuple):
    url: str
    old: Resource | None  # None: it is new
    new: Resource | None  # None: it was removed


def _resource_of(frame: Frame) -> Resource:
    return Resource(frame["url"], frame["kind"], frame["project"], frame["name"], frame["resource_id"], frame["resource_version"], frame["metadata"])


class Cache(Mapping[str, Resource]):
    """Resources by URL. It is empty at first, and follows the server while one task iterates over `updates`."""

    def __init__(self, transport: Transport, query: Query) -> None:
        self._transport, self._query = transport, {**query, "watch": "1"}
        self._resources: dict[str, Resource] = {}

    def __getitem__(self, url: str) -> Resource:
        return self._resources[url]

    def __iter__(self) -> Iterator[str]:
        return iter(self._resources)

    def __len__(self) -> int:
        return len(self._resources)

    def of_kind(self, kind: str) -> list[Resource]:
        """Returns a copy, sorted by URL, which stays valid across an `await`."""
        return sorted((one for one in self._resources.values() if one.kind == kind), key=lambda one: one.url)

    async def updates(self) -> AsyncGenerator[list[Change], None]:
        """Yields the changes that the cache has just applied. Each complete snapshot yields one list, even an empty one."""
        pauses = Pauses(self._transport.address)
        while True:
            snapshot = {}
            try:
                async with self._transport.open_channel(self._query) as channel:
                    async for frame in received(channel, pauses):
                        if frame["type"] == "snapshot":
                            snapshot[frame["url"]] = _resource_of(frame)
                        elif frame["type"] == "marker":
                            yield self._replace(snapshot)
                        elif changes := self._apply(frame):
                            yield changes
            except Error as why:
                await pauses.after(Interrupted(str(why), BUSY) if why.code == BUSY else why)

    def _replace(self, snapshot: dict[str, Resource]) -> list[Change]:
        before, self._resources = self._resources, snapshot
        return [Change(url, before.get(url), snapshot.get(url)) for url in before | snapshot if before.get(url) != snapshot.get(url)]

    def _apply(self, frame: Frame) -> list[Change]:
        url = frame["url"]
        old = self.get(url)
        if frame["type"] == "changed":
            self._resources[url] = _resource_of(frame)
        else:
            self._resources.pop(url, None)
        return [] if old == self.get(url) else [Change(url, old, self.get(url))]
