"""Operations, through the bus."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ..operations import BaseOperation, Record, record_of
from .errors import BY_NUMBER, Fault

if TYPE_CHECKING:
    from .client import Client


def _record_of(shown: dict[str, Any]) -> Record:
    code = BY_NUMBER.get(shown["error"]["code"], Fault).name
    was_interrupted = code == "cancelled" and shown["state"] != "cancelled"  # by a restart
    if not shown["progress"]["unit"]:
        del shown["progress"]
    return record_of(shown | {"failure": {"code": code, "retryable": was_interrupted or code in ("busy", "unavailable", "timed_out")}})


class Operation(BaseOperation):
    """Its records have no children, which the bus does not show."""

    def __init__(self, client: Client, id: str, project: str) -> None:
        super().__init__(client, id, project)
        self._handle = client.bus.project(project).operations().get(id)

    async def view(self) -> Record:
        return _record_of(await self._handle.view())

    async def cancel(self) -> None:
        await self._handle.cancel()

    async def _end(self) -> Record:
        return _record_of(await self._handle.wait())
