"""The daemon's REST API."""

from __future__ import annotations

import contextlib
import json
from collections.abc import AsyncGenerator, Iterable, Mapping, Sequence
from typing import Any

from . import http
from .address import File, address_of
from .api import Api
from .errors import Error
from .events import NO_EVENTS, Event, event_of, frames
from .operations import Operation
from .pauses import Pauses


class Client:
    """A daemon. It keeps no connection: any number of tasks may share it, and a restart of the daemon does not harm it.

    `address` is a socket's path or https://HOST:PORT; None: /var/lib/troupe/unix.socket, or that of $TROUPE_DIR. Files are PEM.
    With a list of members of one cluster, the client uses the first that answers, and another one when it loses that.
    With `server_certificate` only that very certificate is taken, without it whatever the system trusts.
    `token` is that of a bearer identity, in place of `certificate` and `key`. `api` has a typed method for each route."""

    def __init__(self, address: str | Sequence[str] | None = None, *, certificate: File | None = None, key: File | None = None,
                 server_certificate: File | None = None, project: str = "default", token: str = "") -> None:
        self.address = address_of(address, certificate, key, server_certificate)
        self.address.token = token.strip()
        self.project = project
        self.api = Api(self)

    async def request(self, method: str, path: str, body: Any = None, *, query: Mapping[str, str] | None = None) -> Any:
        """What the reply has as `metadata`. `body` is sent as JSON."""
        return (await self._call(method, path, body, query or {})).get("metadata")

    async def begin(self, method: str, path: str, body: Any = None, *, query: Mapping[str, str] | None = None,
                    idempotency_key: str | None = None) -> Operation:
        """For calls that begin an operation: its handle, as soon as the daemon has it on disk. With a key it is begun once however
        often it is sent, so that a lost connection is no reason to wonder."""
        headers = {"Idempotency-Key": idempotency_key} if idempotency_key else {}
        pauses = Pauses(self.address)
        while True:
            try:
                said = await self._call(method, path, body, query or {}, headers)
                break
            except Error as why:
                if not idempotency_key:
                    raise
                await pauses.after(why)
        if not said.get("operation"):
            raise Error(f"{method} {path} does not start an operation: use request()")
        return self.operation(said["operation"].split("?")[0].rsplit("/", 1)[1])

    def operation(self, id: str) -> Operation:
        return Operation(self, id)

    async def events(self, filter: str | Iterable[str] = (), *, since: str = "", types: Iterable[str] = (),
                     durable: str = "") -> AsyncGenerator[Event, None]:
        """Every event after the cursor, once and in order, for as long as it is asked; over restarts of the daemon too.

        `filter`: subjects PROJECT.KIND.NAME.VERB with * and >; without one, the client's project and the server's own. `since`: a
        cursor or "beginning"; without it, from now on. `durable`: the daemon keeps the position under this name, and takes an
        event for done when the next one is asked for: the one at which a program leaves the loop comes again.
        Raises `Gap` where events are not kept any more."""
        subjects = filter if isinstance(filter, str) else ",".join(filter)
        query = {"filter": subjects or ">"} if subjects or durable else {"project": self.project}
        if kinds := ",".join(types):
            query["type"] = kinds
        cursor = since
        async with contextlib.aclosing(frames(self.address, query, since, durable)) as log:
            async for frame in log:
                cursor = frame.get("cursor", cursor)
                if frame["type"] not in NO_EVENTS:
                    yield event_of(frame, cursor)

    async def now(self) -> str:
        """The cursor of this moment. What is looked up after it, and `events` from it on, leave nothing out."""
        async with contextlib.aclosing(frames(self.address, {"project": self.project}, "")) as log:
            async for frame in log:
                return str(frame["cursor"])
        raise AssertionError("frames() ends by an exception only")

    async def _call(self, method: str, path: str, body: Any, query: Mapping[str, str], headers: Mapping[str, str] | None = None) -> dict[str, Any]:
        if "project=" not in path and "project" not in query and self.project != "default":
            query = {**query, "project": self.project}
        content = b"" if body is None else body if isinstance(body, bytes) else json.dumps(body).encode()
        return (await http.request(self.address, method, http.target_of(path, query), content, headers)).envelope()
