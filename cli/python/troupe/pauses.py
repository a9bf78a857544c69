"""Waiting for a daemon that is being started anew."""

from __future__ import annotations

import asyncio
import logging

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

    async def after(self, why: Error) -> None:
        """Raises what no new try would change."""
        if not (self._address.answered and (isinstance(why, (Gone, Interrupted)) or why.code == STARTING)):
            raise why
        if why.code == STARTING:  # or it has no quorum
            self._address.skip()
        logging.getLogger("troupe").info("%s; retrying in %g s", why, self._next)
        await asyncio.sleep(self._next)
        self._next = min(self._next * 2, LONGEST)
