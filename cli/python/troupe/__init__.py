"""The API, events and operations of Troupe, with asyncio and nothing beside the standard library.

    client = troupe.Client()                      # or Client("https://HOST:8443", certificate=..., key=..., server_certificate=...)
    async for event in client.events("default.instance.>", since=cursor):
        print(event.cursor, event.action, event.source)

All calls raise `Error`, with the daemon's own sentence, or `Gone` when there is no daemon. docs/how-to/integrations.md has examples.
"""

from . import models
from .client import Client
from .errors import Error, Gap, Gone
from .events import Event
from .operations import Operation, OperationFailed, Progress, Record, Step
from .routes import Started

__all__ = ["Client", "Error", "Event", "Gap", "Gone", "Operation", "OperationFailed", "Progress", "Record", "Started", "Step", "models"]
