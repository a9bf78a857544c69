"""event_worker.py SOCKET CURSOR FILE: a worker that appends the number and attempt of each event to a file, for python_workers_test.py."""

import asyncio
import contextlib
import importlib
import struct
import sys

import troupe


async def main(socket, since, path):
    on_bus = socket.endswith("bus.socket")
    opened = importlib.import_module("troupe.bus").Client(socket) if on_bus else contextlib.nullcontext(troupe.Client(socket))
    with open(path, "ab", buffering=0) as file:
        async def handle(event):
            file.write(struct.pack("<II", int(event.cursor.rpartition(":")[2]), event.attempt))

        async with opened as client:
            await client.work(">", handle, durable="jobs", since=since, types=["lifecycle", "operation", "security"])


asyncio.run(main(*sys.argv[1:]))
