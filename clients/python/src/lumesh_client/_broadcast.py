"""Splits a broadcast that has more channels than a node accepts in one request."""

import json
import math
from collections.abc import Iterator, Sequence
from typing import Any

from . import api
from ._codec import Omitted
from ._error import LumeshError
from ._publish import ListCall, content
from ._transport import Call

CHANNELS_PER_PART = 1000
SPLIT_FACTOR = 10
"""Number of smaller parts into which a refused part is split. The worst case is 1.11 requests per channel."""


class Broadcast:
    """Yields the call for each part, and collects the results.

    After a part has failed as a whole, no further part is sent, because each would wait for its time limit during an
    outage.
    """

    def __init__(
        self, encoder: json.JSONEncoder, channels: Sequence[str], data: Any, key: str | Omitted | None, **options: Any
    ) -> None:
        if isinstance(channels, str):
            raise TypeError("channels must be a list of names; use publish for one channel")
        self.result = api.BroadcastResult(results=[])
        self._channels = list(dict.fromkeys(channels))
        # A name that cannot be encoded must raise its error before the first part is published.
        encoder.encode(self._channels[CHANNELS_PER_PART:]).encode()
        self._sizes = _part_sizes(len(self._channels), CHANNELS_PER_PART)
        """The sizes of the remaining parts. The current part is last."""
        self._fields = {**options, **content(data, key)}
        self._is_repeatable = key is not None

    def __iter__(self) -> Iterator[Call[api.BroadcastResult]]:
        while self._sizes:
            params = api.BroadcastParams(channels=self._next_channels(self._sizes[-1]), **self._fields)
            yield ListCall[api.BroadcastResult](params, "channels", self._is_repeatable)

    def add(self, part: api.BroadcastResult) -> None:
        size = self._sizes.pop()
        self.result.results.extend(part.results)
        errors = [one.error for one in part.results if isinstance(one, api.PublishFailure) and one.error.retry]
        # Stop if the whole part has failed temporarily. Continue after `group_limited`, because the remaining parts may
        # belong to other groups.
        if size > 1 and len(errors) == size and all(error.group is None for error in errors):
            self._stop(errors[0])

    def fail(self, error: LumeshError) -> None:
        """Raises the error of the first part. After that part, every channel gets its own result or error."""
        if not self.result.results:
            raise error
        size = self._sizes.pop()
        if _is_caused_by_names(error) and size > 1:
            self._sizes += _part_sizes(size, math.ceil(size / SPLIT_FACTOR))
            return
        failure = api.ApiError(
            code=error.code,
            message=error.message,
            retry=error.retry,
            field=error.field,
            retry_after_seconds=error.retry_after_seconds,
            executed=error.executed,
            group=error.group,
        )
        self._fail_next(size, failure)
        if not _is_caused_by_names(error) and error.group is None:
            self._stop(failure)

    def _stop(self, cause: api.ApiError) -> None:
        message = f"the message was not sent because an earlier part of the broadcast failed: {cause.message}"
        error = api.ApiError(code=cause.code, message=message, retry=cause.retry, executed=False)
        self._fail_next(len(self._channels), error)
        self._sizes.clear()

    def _fail_next(self, count: int, error: api.ApiError) -> None:
        self.result.results.extend(api.PublishFailure(channel=one, error=error) for one in self._next_channels(count))

    def _next_channels(self, count: int) -> list[str]:
        start = len(self.result.results)
        return self._channels[start : start + count]


def _part_sizes(total: int, size: int) -> list[int]:
    return [min(size, total - start) for start in reversed(range(0, total, size))]


def _is_caused_by_names(error: LumeshError) -> bool:
    """Returns true if some of a part's channel names can explain its error.

    A node refuses a whole request because of one name, and it has already accepted the user and the other parameters
    in the first part.
    """
    if error.code == "forbidden":
        # A revoked role has the same code. Only the refusal of a channel names this setting.
        return "access.users[].channels" in error.message
    return error.code == "too_large" or (error.code == "invalid_argument" and error.field == "channels")
