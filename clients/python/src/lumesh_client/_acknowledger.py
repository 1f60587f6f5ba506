"""Combines the acknowledgements of jobs, because a request costs about the same for one lease as for many."""

import asyncio
from collections.abc import Awaitable, Callable

from ._error import LumeshError

MAX_WAIT_SECONDS = 0.05
"""A batch waits this long for the previous request. The limit keeps one lost response from delaying other jobs."""


class Acknowledger:
    def __init__(self, send: Callable[[list[str]], Awaitable[object]]) -> None:
        self._send = send
        self._next: tuple[list[str], asyncio.Task[None]] | None = None
        """The batch that has not been sent yet. The concurrency limits its size, because its jobs keep their slots."""
        self._latest: asyncio.Task[None] | None = None

    async def acknowledge(self, lease: str) -> None:
        if self._next is None:
            batch: list[str] = []
            self._next = batch, asyncio.create_task(self._store(batch))
        leases, stored = self._next
        leases.append(lease)
        try:
            await stored
        except LumeshError as error:
            # A node refuses the whole request if one lease is invalid, for example because the consumer was reset.
            if len(leases) == 1 or error.code != "invalid_argument":
                raise
            await self._send([lease])

    async def _store(self, leases: list[str]) -> None:
        if self._latest is not None and not self._latest.done():
            await asyncio.wait([self._latest], timeout=MAX_WAIT_SECONDS)
        self._next, self._latest = None, asyncio.current_task()
        await self._send(leases)
