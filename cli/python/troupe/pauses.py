"""Waiting for a daemon that is being started anew."""

from __future__ import annotations

import asyncio

from .address import Address
from .errors import Error, Gone, Interrupted

FIRST, LONGEST = 0.02, 1.0  # seconds
STARTING = 503


class Pauses:
    """Between tries, longer ones after many."""

    def __init__(self, address: Address) -> None:
        self._address = address
        self._next = FIRST

    def reset(self) -> None:
        self._next = FIRST

    async def after(self, why: Error | None = None) -> None:
        """Raises what no new try would change."""
        if why is not None and not (self._address.answered and (isinstance(why, (Gone, Interrupted)) or why.code == STARTING)):
            raise why
        if why is not None and why.code == STARTING:  # or it has no quorum
            self._address.skip()
        await asyncio.sleep(self._next)
        self._next = min(self._next * 2, LONGEST)
