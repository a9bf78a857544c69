"""The methods that the clients of the REST API and of the bus share."""

from __future__ import annotations

import abc
import contextlib
import functools
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable

from .address import Address
from .cache import Cache, Resource
from .channel import Channel, Query
from .errors import Error
from .events import Event, event_of, frames
from .tasks import run_all
from .work_queue import WorkQueue
from .worker import Worker

Words = str | Iterable[str]
KeyOf = Callable[[Resource], str | None]


def _joined(words: Words) -> str:
    return words if isinstance(words, str) else ",".join(words)


async def _feed(cache: Cache, queue: WorkQueue, key_of: KeyOf) -> None:
    async with contextlib.aclosing(cache.updates()) as updates:
        async for changes in updates:
            for key in (key_of(one) for change in changes for one in (change.old, change.new) if one):
                if key is not None:
                    queue.add(key)


class Subscriber(abc.ABC):
    address: Address
    project: str

    @abc.abstractmethod
    def open_channel(self, query: Query) -> contextlib.AbstractAsyncContextManager[Channel]:
        """Subscribes on a new connection."""

    async def events(self, filter: Words = (), *, since: str = "", types: Words = (), durable: str = "", project: str = "",
                     snapshot: bool = False, changes: bool = False) -> AsyncGenerator[Event, None]:
        """Every event after the cursor, once and in order, for as long as it is asked; over restarts of the daemon too.

        `filter`: subjects PROJECT.KIND.NAME.VERB with * and >; without one, the client's project and the server's own. `since`: a
        cursor or "beginning"; without it, from now on. `durable`: the daemon keeps the position under this name, and takes an
        event for done when the next one is asked for: the one at which a program leaves the loop comes again. The subscription
        belongs to `project`, or else to the server and by default has the events of all projects.
        `snapshot`: first an event of the type "snapshot" for each resource, and then a
        "marker"; a connection that is lost before the marker repeats them. `changes`: fills `Event.changes`.
        Raises `Gap` where events are not kept any more."""
        if snapshot and (since or durable):
            raise ValueError("snapshot cannot be combined with since or durable")
        flags = {name: "1" for name, is_set in (("snapshot", snapshot), ("changes", changes)) if is_set}
        cursor = since
        async with contextlib.aclosing(frames(self, self._query(filter, since, types, durable, project) | flags)) as log:
            async for frame in log:
                cursor = frame.get("cursor", cursor)
                if frame["type"] != "bookmark":
                    yield event_of(frame, cursor)

    async def now(self) -> str:
        """The cursor of this moment. What is looked up after it, and `events` from it on, leave nothing out."""
        async with contextlib.aclosing(frames(self, self._query())) as log:
            return str((await anext(log))["cursor"])

    def watch(self, filter: Words = ()) -> Cache:
        """Returns a cache of the resources that match the subjects, or else of those in the client's project."""
        return Cache(self, self._query(filter))

    async def reconcile(self, filter: Words, handler: Callable[[Cache, str], Awaitable[float | None]], *,
                        key: KeyOf = lambda resource: resource.url, concurrency: int = 4, timeout: float | None = None) -> None:
        """Runs a controller until it is cancelled: calls `handler(cache, key)` for each resource, and again after its change or removal.
        A resource whose key is None causes no call. `WorkQueue.run` describes the handler's result, and retries."""
        cache, queue = self.watch(filter), WorkQueue()
        await run_all(_feed(cache, queue, key), queue.run(functools.partial(handler, cache), concurrency=concurrency, timeout=timeout))

    async def work(self, filter: Words, handler: Callable[[Event], Awaitable[object]], *, durable: str, since: str = "", types: Words = (),
                   project: str = "", concurrency: int = 16, timeout: int = 30) -> None:
        """Joins the workers of a durable subscription until it is cancelled. An event is done when the handler returns. It is
        delivered again after an exception, `timeout` seconds or a lost connection. The other arguments and `Gap` are as for `events`."""
        await Worker(handler, concurrency, timeout).run(self, self._query(filter, since, types, durable, project))

    def _query(self, filter: Words = (), since: str = "", types: Words = (), durable: str = "", project: str = "") -> dict[str, str]:
        if durable and self.address.others and not durable.startswith("@"):
            raise Error(f'The subscription "{durable}" would belong to one member; with several addresses, name it "@{durable}"')
        query = {"filter": _joined(filter), "since": since, "type": _joined(types), "durable": durable, "project": project}
        if not query["filter"] and not project:
            query |= {"filter": ">"} if durable else {"project": self.project}
        return {name: value for name, value in query.items() if value}
