"""The message bus of Troupe, with asyncio and pycapnp. docs/reference/bus-languages.md describes it.

    async with troupe.bus.Client() as client:
        instances = client.bus.project("default").instances()
        await instances.create(name="c1", source={"type": "image", "alias": "busybox"}, start=True).wait()
"""

import importlib.util

if importlib.util.find_spec("capnp") is None:
    raise ModuleNotFoundError("troupe.bus needs pycapnp 2: install it with pip or from conda-forge", name="capnp")

from . import errors
from .client import Client
from .handles import Call, Handle
from .operations import Operation

__all__ = ["Call", "Client", "Handle", "Operation", "errors"]
