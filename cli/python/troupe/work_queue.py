"""The keys that a controller has to look at."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Awaitable, Callable

from .tasks import run_all

Handler = Callable[[str], Awaitable[float | None]]
FIRST_RETRY, LONGEST_RETRY = 0.1, 60.0  # seconds

log = logging.getLogger("troupe")


def back_off(failures: int) -> float:
    """Returns the seconds to wait after that many failures in a row."""
    return min(FIRST_RETRY * 2.0 ** min(failures - 1, 32), LONGEST_RETRY)


class WorkQueue:
    """A key is queued at most once, and never runs twice at the same time. A key that is added while it runs, runs again."""

    def __init__(self) -> None:
        self._ready: asyncio.Queue[str] = asyncio.Queue()
        self._due: set[str] = set()
        self._running: set[str] = set()
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._failures: Counter[str] = Counter()
        self._resting: set[str] = set()  # keys that wait for their retry

    def add(self, key: str) -> None:
        """A key that has failed still waits for its retry, since the failed run itself may have caused this call."""
        if key not in self._due:
            self._due.add(key)
            if key not in self._running and key not in self._resting:
                self._ready.put_nowait(key)

    def add_after(self, key: str, seconds: float) -> None:
        """Of several delays for one key, only the one that ends first counts."""
        loop = asyncio.get_running_loop()
        when = loop.time() + seconds
        if timer := self._timers.get(key):
            timer.cancel()
            when = min(when, timer.when())
        self._timers[key] = loop.call_at(when, self._end_delay, key)

    async def run(self, handler: Handler, *, concurrency: int = 4, timeout: float | None = None) -> None:
        """Calls the handler for each key until it is cancelled. The handler may return the seconds after which it wants the key again.
        If it raises an exception or exceeds the timeout, that is logged, and the key is retried with back-off."""
        if concurrency < 1:
            raise ValueError("concurrency must be at least 1")
        await run_all(*(self._serve(handler, timeout) for _ in range(concurrency)))

    async def _serve(self, handler: Handler, timeout: float | None) -> None:
        while True:
            key = await self._ready.get()
            self._due.remove(key)
            self._running.add(key)
            try:
                async with asyncio.timeout(timeout):
                    self._succeed(key, await handler(key))
            except Exception:
                self._fail(key)
            finally:
                self._running.remove(key)
                if key in self._due and key not in self._resting:
                    self._ready.put_nowait(key)

    def _succeed(self, key: str, again_after: float | None) -> None:
        if again_after is not None:
            self.add_after(key, again_after)
        del self._failures[key]

    def _fail(self, key: str) -> None:
        self._failures[key] += 1
        seconds = back_off(self._failures[key])
        log.exception("The handler has failed for %s; retrying in %g s", key, seconds)
        self._due.add(key)
        self._resting.add(key)
        asyncio.get_running_loop().call_later(seconds, self._end_rest, key)

    def _end_rest(self, key: str) -> None:
        self._resting.remove(key)
        self._ready.put_nowait(key)

    def _end_delay(self, key: str) -> None:
        del self._timers[key]
        self.add(key)
