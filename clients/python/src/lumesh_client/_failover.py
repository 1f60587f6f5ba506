"""Decides when an attempt ends early, so that the call has time left for another address."""

from typing import NamedTuple

from ._error import LumeshError

CONNECT_SECONDS = 1.5
"""This leaves time for one retransmission, which TCP sends after a second."""
MIN_RESPONSE_SECONDS = 2.5
"""A healthy node can wait two seconds for another node before it responds."""
MIN_REMAINING_SECONDS = 0.4
"""An attempt does not end early if less time than this would remain for the next one."""


class EarlyLimits(NamedTuple):
    connect_seconds: float | None = None
    """The time limit for opening a connection."""
    response_seconds: float | None = None
    """The time limit for the next byte of the response."""


class Failover:
    def __init__(self, address_count: int, failures: int) -> None:
        self._address_count = address_count
        self._failures = failures
        self._unanswered = failures
        """The number of consecutive attempts that reached no node."""

    def record_failure(self, error: LumeshError) -> None:
        self._failures += 1
        self._unanswered = self._unanswered + 1 if error.code in ("timeout", "unreachable") else 0

    def limits(self, seconds_left: float, attempt_seconds: float, *, can_resend: bool) -> EarlyLimits:
        """Returns no limits if all other addresses have just failed, so that a slow network still works."""
        if self._unanswered >= self._address_count - 1:
            return EarlyLimits()

        def if_time_remains(seconds: float) -> float | None:
            return seconds if seconds < min(attempt_seconds, seconds_left - MIN_REMAINING_SECONDS) else None

        # The limit grows with each round, in case a slow address is the only one that accepts the call.
        round_number = 1 + self._failures // self._address_count
        return EarlyLimits(
            if_time_remains(min(CONNECT_SECONDS * round_number, seconds_left / 2)),
            if_time_remains(max(MIN_RESPONSE_SECONDS, seconds_left / 2)) if can_resend else None,
        )
