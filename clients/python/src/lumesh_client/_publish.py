"""Prepares publishes, and repeats the parts of a broadcast or batch that failed temporarily."""

import base64
import dataclasses
import secrets
from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass
from typing import Any

from . import api
from ._codec import OMITTED, Omitted
from ._error import LumeshError
from ._response import to_exception
from ._transport import Call


@dataclass(frozen=True)
class Message:
    """One message of a batch. The fields are the arguments of `Lumesh.publish`."""

    channel: str
    data: Any
    _: KW_ONLY
    idempotency_key: str | Omitted | None = OMITTED
    if_position: str | None = None
    erases: Sequence[str] | None = None
    edit: bool | None = None
    as_string: bool | None = None
    exclude: str | None = None
    wait: bool | None = None


def key_or_random(key: str | Omitted | None) -> str | None:
    # The prefix tells the nodes that the key protects only the retries of one call.
    return f"lumesh-retry:{secrets.token_urlsafe(15)}" if key is OMITTED else key


def content(data: Any, key: str | Omitted | None) -> dict[str, Any]:
    """Encodes binary data and adds an idempotency key."""
    is_binary = isinstance(data, bytes | bytearray | memoryview)
    payload = {"base64": base64.b64encode(data).decode()} if is_binary else {"data": data}
    return {**payload, "idempotency_key": key_or_random(key)}


def publish_params(message: Message) -> api.PublishParams:
    return api.PublishParams(
        channel=message.channel,
        if_position=message.if_position,
        erases=None if message.erases is None else list(message.erases),
        edit=message.edit,
        as_string=message.as_string,
        exclude=message.exclude,
        wait=message.wait,
        **content(message.data, message.idempotency_key),
    )


class ListCall[ListResultT: (api.BroadcastResult, api.BatchResult)](Call[ListResultT]):
    """A call that has one result for each item of the list parameter `field`."""

    def __init__(self, params: Any, field: str, is_repeatable: bool, is_ordered: bool = False) -> None:
        super().__init__(params)
        self._results_field = "map_results" if field == "map_writes" else "results"
        self.is_repeatable = is_repeatable
        self._is_ordered = is_ordered
        self._field = field
        self._original = params
        self._pending = list(range(len(getattr(params, field))))
        self._merged: ListResultT | None = None
        self._uncertain: set[int] = set()
        """The items that any attempt may have published."""

    def accept(self, result: ListResultT) -> ListResultT:
        if len(self._results_of(result)) != len(self._pending):
            raise LumeshError("invalid_response", "the response does not have one result for each message")
        merged = self._merged = self._merged or result
        results = self._results_of(merged)
        for index, one in zip(self._pending, list(self._results_of(result)), strict=True):
            results[index] = one
            if (failure := _error_of(one)) and failure.executed is not False:
                self._uncertain.add(index)
        self._pending = self._to_retry(results)
        if not self._pending:
            return self._finish(merged)
        items = getattr(self._original, self._field)
        self.params = dataclasses.replace(self._original, **{self._field: [items[index] for index in self._pending]})
        errors = (results[index].error for index in self._pending)
        raise to_exception(max(errors, key=lambda error: error.retry_after_seconds or 0))

    def _results_of(self, result: ListResultT) -> list[Any]:
        return getattr(result, self._results_field) or []

    def _to_retry(self, results: list[Any]) -> list[int]:
        """In an ordered batch, a failure that cannot be retried also stops the later messages of its channel."""
        indexes: list[int] = []
        stopped_channels: set[str] = set()
        for index in self._pending:
            error = _error_of(results[index])
            if error is None or results[index].channel in stopped_channels:
                continue
            if error.retry and (self.is_repeatable or index not in self._uncertain):
                indexes.append(index)
            elif self._is_ordered:
                stopped_channels.add(results[index].channel)
        return indexes

    def failed(self, error: LumeshError) -> None:
        if error.executed is not False:
            self._uncertain.update(self._pending)

    def give_up(self, error: LumeshError) -> ListResultT:
        # After the first response, every item has its own result or error, which the caller needs.
        if self._merged is None:
            raise error
        return self._finish(self._merged)

    def _finish(self, merged: ListResultT) -> ListResultT:
        results = self._results_of(merged)
        for index in self._uncertain:
            if error := _error_of(results[index]):
                results[index] = dataclasses.replace(results[index], error=dataclasses.replace(error, executed=None))
        return merged


def _error_of(result: object) -> api.ApiError | None:
    return getattr(result, "error", None)


def batch_call(messages: Sequence[Message], ordered: bool) -> Call[api.BatchResult]:
    params = api.BatchParams(publishes=[publish_params(message) for message in messages], ordered=ordered or None)
    is_repeatable = all(message.idempotency_key is not None for message in messages)
    return ListCall[api.BatchResult](params, "publishes", is_repeatable, ordered)
