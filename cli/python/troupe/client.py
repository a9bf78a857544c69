"""The daemon's REST API."""

from __future__ import annotations

import contextlib
import json
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Any

from . import http
from .address import File, address_of
from .api import Api
from .channel import Channel, Query, WebsocketChannel
from .errors import Error
from .operations import Operation, id_in
from .pauses import Pauses
from .subscriber import Subscriber


class Client(Subscriber):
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
                    idempotency_key: str | None = None, traceparent: str = "") -> Operation:
        """For calls that begin an operation: its handle, as soon as the daemon has it on disk. With a key it is begun once however
        often it is sent, so that a lost connection is no reason to wonder. With `traceparent`, it becomes a span of that trace."""
        headers = {name: value for name, value in (("Idempotency-Key", idempotency_key), ("traceparent", traceparent)) if value}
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
        return self.operation(id_in(said["operation"]))

    def operation(self, id: str) -> Operation:
        return Operation(self, id)

    @contextlib.asynccontextmanager
    async def open_channel(self, query: Query) -> AsyncIterator[Channel]:
        if query.keys() & {"watch", "worker"}:  # an older daemon would ignore these parameters
            if "troupe_watch" not in (await self.request("GET", "/1.0"))["api_extensions"]:
                raise Error('Watches and workers need the API extension "troupe_watch"; upgrade the server', 400)
        async with http.websocket(self.address, http.target_of("/1.0/events", query)) as stream:
            yield WebsocketChannel(stream)

    async def _call(self, method: str, path: str, body: Any, query: Mapping[str, str], headers: Mapping[str, str] | None = None) -> dict[str, Any]:
        if "project=" not in path and "project" not in query and self.project != "default":
            query = {**query, "project": self.project}
        content = b"" if body is None else body if isinstance(body, bytes) else json.dumps(body).encode()
        return (await http.request(self.address, method, http.target_of(path, query), content, headers)).envelope()
