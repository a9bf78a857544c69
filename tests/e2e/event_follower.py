"""Prints the source of each event at once, with the Python package.

    event_follower.py ADDRESS,… SERVER.crt CLIENT.crt CLIENT.key SUBJECT CURSOR [DURABLE]
"""

import asyncio
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "cli/python"))
import troupe  # noqa: E402


async def follow(addresses, server, certificate, key, subject, since, durable=""):
    client = troupe.Client(addresses.split(","), certificate=certificate, key=key, server_certificate=server)
    async for event in client.events(subject, since=since, durable=durable):
        print(event.source, flush=True)


if __name__ == "__main__":
    asyncio.run(follow(*sys.argv[1:]))
