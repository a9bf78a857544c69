"""What takes time: its steps as they happen, its end, its undoing."""

from __future__ import annotations

import abc
import contextlib
from collections.abc import AsyncGenerator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from .channel import Transport
from .errors import Error, Gone
from .events import frames
from .pauses import Pauses

if TYPE_CHECKING:
    from .client import Client

RUNNING = {"pending", "running", "cancelling"}


@dataclass(frozen=True)
class Step:
    kind: str  # volume.clone
    state: str  # planned, running, done, undone, failed, left
    done: int = 0  # of `total`, in `unit`s
    total: int = 0
    unit: str = ""
    rate: int = 0  # units a second
    problem: str = ""
    title: str = ""  # of a job's step


@dataclass(frozen=True)
class Progress:
    done: int  # of `total`, in `unit`s
    total: int
    unit: str
    bytes: int = 0  # summed over the children, as is the rate
    rate: int = 0
    seconds_left: int = 0  # 0: unknown


@dataclass(frozen=True)
class Record:
    """An operation as it is at a moment; docs/reference/operations.md has the states."""

    id: str
    description: str
    kind: str  # instance.create
    entity: str  # instance/default/c1
    state: str
    error: str
    cancel_effect: str
    steps: tuple[Step, ...]
    metadata: Mapping[str, Any]
    resources: Mapping[str, list[str]]
    progress: Progress | None = None  # while it runs
    error_code: str = ""  # busy
    retryable: bool = False
    parent: str = ""  # an ID, as are the children
    children: tuple[str, ...] = ()
    running_children: tuple[str, ...] = ()

    @property
    def is_over(self) -> bool:
        return self.state not in RUNNING


class OperationFailed(Error):
    """It has ended, and not as asked for. `record` tells what was done and undone."""

    def __init__(self, record: Record) -> None:
        super().__init__(record.error or f"{record.description}: {record.state}", 400)
        self.record = record


def step_of(shown: Mapping[str, Any]) -> Step:
    return Step(shown["kind"], shown["state"], shown.get("done", 0), shown.get("total", 0), shown.get("unit", ""),
                shown.get("rate", 0), shown.get("problem", ""), shown.get("title", ""))


def progress_of(shown: Mapping[str, Any]) -> Progress:
    return Progress(shown["done"], shown["total"], shown["unit"], shown.get("bytes", 0), shown.get("rate", 0), shown.get("seconds_left", 0))


def id_in(url: str) -> str:
    return url.partition("?")[0].rpartition("/")[2]


def record_of(shown: Mapping[str, Any]) -> Record:
    failure = shown.get("failure", {})
    return Record(shown["id"], shown["description"], shown["kind"], shown["entity"], shown["state"], shown["err"],
                  shown["cancel_effect"], tuple(map(step_of, shown["steps"])), shown["metadata"] or {}, shown["resources"] or {},
                  progress_of(shown["progress"]) if "progress" in shown else None, failure.get("code", ""), failure.get("retryable", False),
                  id_in(shown.get("parent", "")), tuple(map(id_in, shown.get("children", ()))), tuple(map(id_in, shown.get("running_children", ()))))


class BaseOperation(abc.ABC):
    """A handle: any number of programs may have one of the same operation."""

    def __init__(self, transport: Transport, id: str, project: str) -> None:
        self.id = id
        self._transport, self._project = transport, project

    @abc.abstractmethod
    async def view(self) -> Record:
        """Returns its current state."""

    @abc.abstractmethod
    async def cancel(self) -> None:
        """Asks for it: `wait` returns when everything is undone. `Record.cancel_effect` says beforehand what it would do."""

    @abc.abstractmethod
    async def _end(self) -> Record:
        """Returns its final state."""

    async def wait(self) -> Record:
        """Its end, also over a restart of the daemon. Raises `OperationFailed` unless it has succeeded."""
        pauses = Pauses(self._transport.address)
        while True:
            try:
                record = await self._end()
            except Error as why:
                await pauses.after(why)
                continue
            if record.state != "succeeded":
                raise OperationFailed(record)
            return record

    async def steps(self) -> AsyncGenerator[Step, None]:
        """Each step's beginning, progress and end, as they happen, until the operation has ended. A short step comes once, when it
        has ended."""
        told: dict[int, Step] = {}
        query = {"operation": self.id, "project": self._project}
        async with contextlib.aclosing(frames(self._transport, query)) as news:
            async for _ in news:  # the first is there at once; each of the others tells of a change
                try:
                    record = await self.view()
                except Gone:
                    continue  # the stream has gone too, and begins anew when there is a daemon
                for at, step in enumerate(record.steps):
                    if told.get(at) != step and step.state != "planned":
                        told[at] = step
                        yield step
                if record.is_over:
                    return


class Operation(BaseOperation):
    """An operation, through the REST API."""

    def __init__(self, client: Client, id: str) -> None:
        super().__init__(client, id, client.project)
        self._client = client
        self._path = f"/1.0/operations/{quote(id, safe='')}"

    async def view(self) -> Record:
        return record_of(await self._client.request("GET", self._path, query={"recursion": "1"}))

    async def cancel(self) -> None:
        await self._client.request("DELETE", self._path)

    async def _end(self) -> Record:
        return record_of(await self._client.request("GET", f"{self._path}/wait", query={"recursion": "1"}))
