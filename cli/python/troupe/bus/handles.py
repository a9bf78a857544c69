"""Handles, whose methods are those of the schemas."""

from __future__ import annotations

import asyncio
import functools
import inspect
from collections.abc import Awaitable, Callable, Generator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from ..errors import Gone
from ..operations import Record
from ..pauses import Pauses
from .connection import Connection
from .errors import Unsupported
from .operations import Operation
from .schema import BUS, Method, methods_of, name_of
from .values import decode, encode, fields_of

if TYPE_CHECKING:
    from .client import Client

Values = dict[str, Any]


class _ByteSink(BUS.ByteStream.Server):  # type: ignore[misc]
    """Passes the chunks of a stream to a function, one at a time."""

    def __init__(self, take: Callable[[bytes], object]) -> None:
        self._take, self._turn = take, asyncio.Lock()

    async def write_context(self, context: Any) -> None:
        chunk = bytes(context.params.bytes)
        async with self._turn:
            if inspect.isawaitable(taken := self._take(chunk)):
                await taken

    async def end_context(self, _: Any) -> None:
        async with self._turn:
            pass


def _capability_of(argument: Any) -> Any:
    return _ByteSink(argument) if callable(argument) else argument


@dataclass(frozen=True)
class Route:
    """The calls that lead to a handle. They are pipelined before each call on the handle, so it outlives a connection."""

    client: Client
    steps: tuple[tuple[Method, Values], ...] = ()
    origin: tuple[Connection, Any] | None = None  # a capability from a reply; None: the root of the current connection

    def then(self, method: Method, parameters: Values) -> Route:
        return replace(self, steps=(*self.steps, (method, parameters)))

    def binds(self, field: str) -> bool:
        return any(method.name == "bind" and parameters.get(field) for method, parameters in self.steps)

    async def follow(self) -> tuple[Connection, Any]:
        connection = self.origin[0] if self.origin else await self.client.connection()
        if self.binds("key") and not connection.has_keys:  # an older daemon would ignore the key
            raise Unsupported('An idempotency key on the bus needs the API extension "troupe_watch"; upgrade the server')
        capability = self.origin[1] if self.origin else connection.bus
        for method, parameters in self.steps:
            capability = getattr(connection.send(capability, method.name, parameters), method.results.fieldnames[0])
        return connection, capability


def _parameters(method: Method, positional: tuple[Any, ...], named: Values) -> Values:
    given = dict(zip(fields_of(method.parameters), positional))
    if len(given) < len(positional) or given.keys() & named.keys():
        raise TypeError(f'Too many positional arguments for "{method.name}"')
    return encode(method.parameters, given | named, _capability_of)


class Handle:
    """Has the methods of its interface, in snake case. One that only leads to another handle returns that; all others return a `Call`."""

    def __init__(self, route: Route, interface: Any) -> None:
        self._route, self._interface = route, interface

    def __getattr__(self, name: str) -> Callable[..., Any]:
        methods = methods_of(self._interface)
        if name not in methods:
            raise AttributeError(f'{name_of(self._interface)} has no method "{name}"')
        return functools.partial(self._invoke, methods[name])

    def __dir__(self) -> list[str]:
        return list(methods_of(self._interface))

    def __repr__(self) -> str:
        return f"<troupe.bus.Handle {name_of(self._interface)}>"

    def _invoke(self, method: Method, /, *positional: Any, **named: Any) -> Handle | Call:
        parameters = _parameters(method, positional, named)
        if method.navigates:
            return Handle(self._route.then(method, parameters), method.results.fields_list[0].schema)
        return Call(self._route, self._interface, method, parameters)


@dataclass(frozen=True, eq=False, repr=False)
class Call:
    """Is sent when it is awaited, and gives the method's results as a dict."""

    _route: Route
    _interface: Any
    _method: Method
    _parameters: Values

    def __await__(self) -> Generator[Any, None, Values]:
        return self._repeated(self._send).__await__()

    async def begin(self) -> Operation:
        """Sends the call, and returns the operation that it has started."""
        started = await self._ask_operation("view")
        return Operation(self._route.client, started["id"], started["project"] or self._route.client.project)

    async def wait(self) -> Record:
        """Sends the call, and waits for its operation. Raises `OperationFailed` unless that succeeds."""
        return await (await self.begin()).wait()

    async def plan(self) -> Values:
        """Returns what the call would do, and changes nothing."""
        dry_run = self._route.then(methods_of(self._interface)["bind"], {"dryRun": True})
        return await replace(self, _route=dry_run)._ask_operation("plan")

    async def _ask_operation(self, method: str) -> Values:
        if "operation" not in self._method.results.fieldnames:
            raise TypeError(f'"{self._method.name}" does not start an operation: await the call itself')

        async def ask(connection: Connection, capability: Any) -> Values:
            reply = await connection.call(capability, self._method.name, **self._parameters)
            return decode(await connection.call(reply.operation, method))
        return await self._repeated(ask)

    async def _send(self, connection: Connection, capability: Any) -> Values:
        reply = await connection.call(capability, self._method.name, **self._parameters)
        return decode(reply, lambda returned: Handle(Route(self._route.client, origin=(connection, returned)), returned.schema))

    async def _repeated(self, send: Callable[[Connection, Any], Awaitable[Values]]) -> Values:
        pauses = Pauses(self._route.client.address)
        while True:
            try:
                return await send(*await self._route.follow())
            except Gone as why:
                if not self._is_repeatable():
                    raise
                await pauses.after(why)

    def _is_repeatable(self) -> bool:
        has_stream = any(field.type.kind == "interface" for field in fields_of(self._method.parameters).values())
        is_harmless = self._method.reads or self._route.binds("key") or self._route.binds("dryRun")
        return is_harmless and not has_stream and not self._route.origin
