"""The API, events and operations of Troupe, with asyncio and nothing beside the standard library.

    client = troupe.Client()                      # or Client("https://HOST:8443", certificate=..., key=..., server_certificate=...)
    async for event in client.events("default.instance.>", since=cursor):
        print(event.cursor, event.action, event.source)

All calls raise `Error`, with the daemon's own sentence, or `Gone` when there is no daemon. docs/how-to/integrations.md has examples.
`troupe.bus` is a client of the message bus, and needs pycapnp.
"""

from . import event_types, models
from .cache import Cache, Change, Resource
from .client import Client
from .errors import Error, Gap, Gone
from .events import Event
from .operations import Operation, OperationFailed, Progress, Record, Step
from .routes import Started
from .work_queue import WorkQueue

__all__ = ["Cache", "Change", "Client", "Error", "Event", "Gap", "Gone", "Operation", "OperationFailed", "Progress", "Record", "Resource",
           "Started", "Step", "WorkQueue", "event_types", "models"]
