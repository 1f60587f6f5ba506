"""Adapts a client to overloaded nodes.

A refusal or a new connection costs a node nearly as much as a publish, so excess calls must wait in the client, and a
call must not be sent if its response would come too late.
"""

import threading

from ._error import LumeshError

SLOW_SECONDS = 0.5
"""A node that responds faster has CPU time left, even if it refuses the calls for a busy channel."""
MIN_LIMIT = 16
CAUTION_SECONDS = 10.0
"""For this long after a reduction, a slow response raises the limit by SLOW_GROWTH instead of 1."""
SLOW_GROWTH = 0.1
SAMPLES = 32
"""The average covers about this many responses, so that one slow call does not end the waiting ones."""
MAX_MARGIN_SECONDS = 5.0
"""A call that would finish this long before its deadline is always sent."""
OVERLOAD_SECONDS = 60.0
"""The nodes count as overloaded for this long after a reduction. A first timeout is remembered for the same time."""


class Congestion:
    def __init__(self, max_in_flight: int) -> None:
        self._max_in_flight = max_in_flight
        self._limit: float = max_in_flight
        self._slots = max_in_flight
        """The number of slots that are free or in use. It follows the limit as calls release their slots."""
        self._in_flight = 0
        self._fast_sent_at = float("-inf")
        """When the latest attempt that succeeded quickly was sent."""
        self._reduced_at = float("-inf")
        self._first_timeout_at = float("-inf")
        self._average_seconds = 0.0
        self._lock = threading.Lock()

    def acquired(self) -> None:
        """Counts a slot as in use until `release` is called."""
        with self._lock:
            self._in_flight += 1

    def record(self, sent_at: float, now: float, error: LumeshError | None = None) -> None:
        """Records a finished attempt that still holds its slot."""
        is_slow = now - sent_at >= SLOW_SECONDS
        # Only a network failure has a cause.
        has_response = error is None or error.__cause__ is None
        # A write that times out on a slow disk also has the code `overloaded`, but it is not marked as a refusal.
        is_refusal = error is not None and error.code == "overloaded" and error.executed is False
        is_timeout = error is not None and error.code == "timeout" and not has_response
        with self._lock:
            if has_response:
                self._average_seconds += (now - sent_at - self._average_seconds) / SAMPLES
            if not is_slow and error is None:
                self._fast_sent_at = max(self._fast_sent_at, sent_at)
            if is_slow and (is_refusal or is_timeout):
                self._reduce(sent_at, now, is_timeout=is_timeout)
            elif has_response:
                self._limit += SLOW_GROWTH if is_slow and now - self._reduced_at < CAUTION_SECONDS else 1
            self._limit = min(self._limit, self._max_in_flight)

    def release(self) -> int:
        """Takes back one slot, and returns the number of slots that become free."""
        with self._lock:
            self._in_flight -= 1
            change = max(int(self._limit) - self._slots, -1)
            self._slots += change
            return 1 + change

    def needed_seconds(self, timeout_seconds: float, now: float) -> float:
        """Returns the time that a call must have left after it has waited for a slot."""
        # On healthy nodes, a slow call does not predict the duration of the next one.
        if not self._is_overloaded(now):
            return 0.0
        return min(3 * self._average_seconds, self._average_seconds + MAX_MARGIN_SECONDS, timeout_seconds / 3)

    def _reduce(self, sent_at: float, now: float, *, is_timeout: bool) -> None:
        """Halves the limit after a slow refusal or a timeout, unless only one channel, disk or node may be slow."""
        # If a later call has succeeded quickly, the nodes have capacity, and a lower limit would only delay such calls.
        if self._fast_sent_at > sent_at:
            return
        # A client with few calls in flight keeps its limit. Otherwise, those slow calls would soon hold every slot.
        if self._in_flight <= self._limit / 2:
            return
        if is_timeout and now - self._first_timeout_at > OVERLOAD_SECONDS:
            self._first_timeout_at = now
        # The first timeouts may come from one frozen node, so they show an overload only if a later attempt times out
        # too.
        if is_timeout and not self._is_overloaded(now) and sent_at < self._first_timeout_at:
            return
        # Attempts that fail together reduce the limit only once.
        if sent_at >= self._reduced_at:
            self._reduced_at = now
            self._limit = max(self._limit / 2, MIN_LIMIT)

    def _is_overloaded(self, now: float) -> bool:
        return now - self._reduced_at < OVERLOAD_SECONDS
