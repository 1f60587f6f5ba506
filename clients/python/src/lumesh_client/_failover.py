"""Limits the time for connecting, so that the call has time left for another address."""

from ._error import LumeshError

CONNECT_SECONDS = 1.5
"""This leaves time for one retransmission, which TCP sends after a second."""
MIN_REMAINING_SECONDS = 0.4
"""An attempt does not end early if less time than this would remain for the next one."""


class Failover:
    def __init__(self, address_count: int, failures: int) -> None:
        self._address_count = address_count
        self._failures = failures
        self._unanswered = failures
        """The number of consecutive attempts that reached no node."""

    def record_failure(self, error: LumeshError) -> None:
        self._failures += 1
        self._unanswered = self._unanswered + 1 if error.code in ("timeout", "unreachable") else 0

    def connect_seconds(self, seconds_left: float, attempt_seconds: float) -> float | None:
        """Returns no limit if all other addresses have just failed, so that a slow network still works."""
        if self._unanswered >= self._address_count - 1:
            return None
        # The limit grows with each round, in case a slow address is the only one that accepts the call.
        round_number = 1 + self._failures // self._address_count
        seconds = min(CONNECT_SECONDS * round_number, seconds_left / 2)
        return seconds if seconds < min(attempt_seconds, seconds_left - MIN_REMAINING_SECONDS) else None
