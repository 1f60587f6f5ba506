"""Limits the number of requests in flight.

A retry has already waited once and has less time left, so it must not wait behind all newer calls. First attempts
therefore pass through a queue, from which only one at a time competes with the retries for a slot.
"""

import asyncio
import threading
import time

from ._congestion import Congestion


class Slots:
    def __init__(self, count: int) -> None:
        self.congestion = Congestion(count)
        self._free = threading.Semaphore(count)
        self._queue = threading.Lock()

    def acquire(self, seconds: float, *, is_retry: bool) -> bool:
        """Returns False if no slot becomes free in time."""
        has_slot = self._free.acquire(timeout=seconds) if is_retry else self._acquire_in_turn(seconds)
        if has_slot:
            self.congestion.acquired()
        return has_slot

    def _acquire_in_turn(self, seconds: float) -> bool:
        deadline = time.monotonic() + seconds
        if not self._queue.acquire(timeout=seconds):
            return False
        try:
            return self._free.acquire(timeout=max(deadline - time.monotonic(), 0))
        finally:
            self._queue.release()

    def release(self) -> None:
        for _ in range(self.congestion.release()):
            self._free.release()


class AsyncSlots:
    def __init__(self, count: int) -> None:
        self.congestion = Congestion(count)
        self._free = asyncio.Semaphore(count)
        # Unlike a lock, a semaphore still counts as locked while it passes from one waiter to the next.
        self._queue = asyncio.Semaphore(1)

    async def acquire(self, seconds: float, *, is_retry: bool) -> bool:
        """Returns False if no slot becomes free in time."""
        if not self._free.locked() and not self._queue.locked():
            await self._free.acquire()
        else:
            try:
                await asyncio.wait_for(self._free.acquire() if is_retry else self._acquire_in_turn(), seconds)
            except asyncio.TimeoutError:
                return False
        self.congestion.acquired()
        return True

    async def _acquire_in_turn(self) -> bool:
        async with self._queue:
            return await self._free.acquire()

    def release(self) -> None:
        for _ in range(self.congestion.release()):
            self._free.release()
