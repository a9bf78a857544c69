"""What the generated methods of api.py are built on."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from . import http, models
from .operations import Operation

if TYPE_CHECKING:
    from .client import Client

Stream = contextlib.AbstractAsyncContextManager[http.Websocket]


class Started(Operation):
    """An operation that a request has begun. Only `answer` has the secrets of its websockets."""

    def __init__(self, client: Client, answer: models.Operation) -> None:
        super().__init__(client, answer["id"])
        self.answer = answer


def part(name: str) -> str:
    return quote(name, safe="")


def _texts(values: Mapping[str, object]) -> dict[str, str]:
    return {name: str(value).lower() if isinstance(value, bool) else str(value) for name, value in values.items() if value is not None}


class Routes:
    def __init__(self, client: Client) -> None:
        self._client = client

    def _target(self, path: str, query: Mapping[str, object]) -> str:
        given = _texts(query)
        if "project" in query and self._client.project != "default" and given.get("all-projects") != "true":
            given.setdefault("project", self._client.project)
        return http.target_of(path, given)

    def _open(self, path: str, query: Mapping[str, object]) -> Stream:
        return http.websocket(self._client.address, self._target(path, query))

    async def _send(self, method: str, path: str, body: object, query: Mapping[str, object], headers: Mapping[str, object]) -> Any:
        fields = _texts(headers) | {"Content-Type": "application/octet-stream" if isinstance(body, bytes) else "application/json"}
        content = b"" if body is None else body if isinstance(body, bytes) else json.dumps(body).encode()
        reply = await http.request(self._client.address, method, self._target(path, query), content, fields)
        if reply.status < 400 and method == "HEAD":
            return reply.headers
        if reply.status < 400 and not reply.headers.get("content-type", "").startswith("application/json"):
            return reply.body
        said = reply.envelope()
        return Started(self._client, said["metadata"]) if said.get("type") == "async" else said.get("metadata")
