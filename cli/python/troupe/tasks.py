"""Concurrent tasks, whose errors are not wrapped in an ExceptionGroup."""

import asyncio
from collections.abc import Coroutine, Iterable
from typing import Any


async def cancel_all(tasks: Iterable[asyncio.Task[None]]) -> None:
    """Returns when they have ended."""
    cancelled = [task for task in tasks if task.cancel()]
    await asyncio.gather(*cancelled, return_exceptions=True)


async def run_all(*coroutines: Coroutine[Any, Any, None]) -> None:
    """The first error cancels the others, and is raised."""
    tasks = [asyncio.create_task(one) for one in coroutines]
    try:
        await asyncio.gather(*tasks)
    finally:
        await cancel_all(tasks)
