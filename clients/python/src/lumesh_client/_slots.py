"""Limits the number of requests in flight.

A retry has already waited once and has less time left, so it must not wait behind all newer calls. First attempts
therefore pass through a queue, from which only one at a time competes with the retries for a slot.

After `group_limited`, a call needs one of its channel group's turns, and keeps it until the call ends. Otherwise, the
retries of a large backlog would take the slots of the other groups, only to be refused again.
"""

import asyncio
import math
import threading
import time
from weakref import WeakValueDictionary

from ._congestion import Congestion

MAX_TURNS = 32
MAX_SHARE_OF_SLOTS = 1 / 4


def _turns_for(slots: int) -> int:
    return min(MAX_TURNS, math.ceil(slots * MAX_SHARE_OF_SLOTS))


class Slots:
    def __init__(self, count: int) -> None:
        self.congestion = Congestion(count)
        self._free = threading.Semaphore(count)
        self._queue = threading.Lock()
        self._turns = _turns_for(count)
        self._groups: WeakValueDictionary[str, threading.Semaphore] = WeakValueDictionary()
        self._groups_lock = threading.Lock()

    def take_turn(self, group: str, seconds: float) -> threading.Semaphore | None:
        """Returns the semaphore that the caller must release, or None if no turn becomes free in time."""
        with self._groups_lock:
            turns = self._groups.setdefault(group, threading.Semaphore(self._turns))
        return turns if turns.acquire(timeout=seconds) else None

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
        self._turns = _turns_for(count)
        self._groups: WeakValueDictionary[str, asyncio.Semaphore] = WeakValueDictionary()

    async def take_turn(self, group: str, seconds: float) -> asyncio.Semaphore | None:
        """Returns the semaphore that the caller must release, or None if no turn becomes free in time."""
        turns = self._groups.setdefault(group, asyncio.Semaphore(self._turns))
        try:
            await asyncio.wait_for(turns.acquire(), seconds)
        except TimeoutError:
            return None
        return turns

    async def acquire(self, seconds: float, *, is_retry: bool) -> bool:
        """Returns False if no slot becomes free in time."""
        if not self._free.locked() and not self._queue.locked():
            await self._free.acquire()
        else:
            try:
                await asyncio.wait_for(self._free.acquire() if is_retry else self._acquire_in_turn(), seconds)
            except TimeoutError:
                return False
        self.congestion.acquired()
        return True

    async def _acquire_in_turn(self) -> bool:
        async with self._queue:
            return await self._free.acquire()

    def release(self) -> None:
        for _ in range(self.congestion.release()):
            self._free.release()
