"""Splits a broadcast that has more channels than a node accepts in one request."""

from collections.abc import Iterator, Sequence
from typing import Any

from . import api
from ._codec import Omitted
from ._error import LumeshError
from ._publish import ListCall, content
from ._transport import Call

CHANNELS_PER_PART = 1000


class Broadcast:
    """Yields the call for each part, and collects the results.

    After a part has failed as a whole, no further part is sent, because each would wait for its time limit during an
    outage.
    """

    def __init__(self, channels: Sequence[str], data: Any, key: str | Omitted | None, **options: Any) -> None:
        if isinstance(channels, str):
            raise TypeError("channels must be a list of names; use publish for one channel")
        self.result = api.BroadcastResult(results=[])
        self._channels = list(dict.fromkeys(channels))
        self._fields = {**options, **content(data, key)}
        self._is_repeatable = key is not None

    def __iter__(self) -> Iterator[Call[api.BroadcastResult]]:
        while part := self._next_channels(CHANNELS_PER_PART):
            params = api.BroadcastParams(channels=part, **self._fields)
            yield ListCall[api.BroadcastResult](params, "channels", self._is_repeatable)

    def add(self, part: api.BroadcastResult) -> None:
        self.result.results.extend(part.results)
        errors = [one.error for one in part.results if isinstance(one, api.PublishFailure) and one.error.retry]
        if len(errors) == len(part.results):
            self._stop(errors[0])

    def fail(self, error: LumeshError) -> None:
        """Raises the error of the first part. After that part, every channel gets its own result or error."""
        if not self.result.results:
            raise error
        failure = api.ApiError(
            code=error.code,
            message=error.message,
            retry=error.retry,
            field=error.field,
            retry_after_seconds=error.retry_after_seconds,
            executed=error.executed,
        )
        self._fail_next(CHANNELS_PER_PART, failure)
        self._stop(failure)

    def _stop(self, cause: api.ApiError) -> None:
        message = f"the message was not sent because an earlier part of the broadcast failed: {cause.message}"
        error = api.ApiError(code=cause.code, message=message, retry=cause.retry, executed=False)
        self._fail_next(len(self._channels), error)

    def _fail_next(self, count: int, error: api.ApiError) -> None:
        self.result.results.extend(api.PublishFailure(channel=one, error=error) for one in self._next_channels(count))

    def _next_channels(self, count: int) -> list[str]:
        start = len(self.result.results)
        return self._channels[start : start + count]
