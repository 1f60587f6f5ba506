"""The calls that read and write maps. A map is a channel that keeps the latest value of each key."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import KW_ONLY, dataclass
from typing import Any, Literal, Protocol

from . import api
from ._codec import OMITTED, Omitted, Params
from ._publish import ListCall, content, key_or_random
from ._transport import Call


@dataclass(frozen=True)
class MapSet:
    """One write of a batch. The fields are the arguments of `Lumesh.map.set`."""

    channel: str
    key: str
    data: Any
    _: KW_ONLY
    as_string: bool | None = None
    only: Literal["new", "exists"] | None = None
    version: int | None = None
    version_epoch: str | None = None
    if_unchanged_since: str | None = None
    idempotency_key: str | Omitted | None = OMITTED


@dataclass(frozen=True)
class MapRemove:
    """One write of a batch. The fields are the arguments of `Lumesh.map.remove`."""

    channel: str
    key: str
    _: KW_ONLY
    if_unchanged_since: str | None = None
    idempotency_key: str | Omitted | None = OMITTED


class Caller(Protocol):
    def call[ResultT](self, params: Params[ResultT], *, timeout_seconds: float | None = None) -> ResultT: ...


class AsyncCaller(Protocol):
    async def call[ResultT](self, params: Params[ResultT], *, timeout_seconds: float | None = None) -> ResultT: ...


def _set_params(write: MapSet) -> api.MapSetParams:
    return api.MapSetParams(
        channel=write.channel,
        key=write.key,
        as_string=write.as_string,
        only=write.only,
        # The API takes a version of 2^53 or more only as a string.
        version=None if write.version is None else str(write.version),
        version_epoch=write.version_epoch,
        if_unchanged_since=write.if_unchanged_since,
        **content(write.data, write.idempotency_key),
    )


def _remove_params(write: MapRemove) -> api.MapRemoveParams:
    return api.MapRemoveParams(
        channel=write.channel,
        key=write.key,
        if_unchanged_since=write.if_unchanged_since,
        idempotency_key=key_or_random(write.idempotency_key),
    )


def _batch_call(writes: Sequence[MapSet | MapRemove], ordered: bool) -> Call[api.BatchResult]:
    items = [
        api.MapWrite(remove=_remove_params(write))
        if isinstance(write, MapRemove)
        else api.MapWrite(set=_set_params(write))
        for write in writes
    ]
    is_repeatable = all(write.idempotency_key is not None for write in writes)
    params = api.BatchParams(map_writes=items, ordered=ordered or None)
    return ListCall[api.BatchResult](params, "map_writes", is_repeatable, ordered)


class Maps:
    """The calls of `Lumesh.map`. Each write gets a random idempotency key, and `None` sends no key."""

    def __init__(self, client: Caller, run: Callable[[Call[api.BatchResult], float | None], api.BatchResult]) -> None:
        self._client = client
        self._run = run

    def set(
        self,
        channel: str,
        key: str,
        data: Any,
        *,
        as_string: bool | None = None,
        only: Literal["new", "exists"] | None = None,
        version: int | None = None,
        version_epoch: str | None = None,
        if_unchanged_since: str | None = None,
        idempotency_key: str | Omitted | None = OMITTED,
        timeout_seconds: float | None = None,
    ) -> api.MapSetResult:
        """Sets a key to a string as text, bytes as binary data, or any other value as JSON."""
        write = MapSet(
            channel,
            key,
            data,
            as_string=as_string,
            only=only,
            version=version,
            version_epoch=version_epoch,
            if_unchanged_since=if_unchanged_since,
            idempotency_key=idempotency_key,
        )
        params = _set_params(write)
        return self._client.call(params, timeout_seconds=timeout_seconds)

    def remove(
        self,
        channel: str,
        key: str,
        *,
        if_unchanged_since: str | None = None,
        idempotency_key: str | Omitted | None = OMITTED,
        timeout_seconds: float | None = None,
    ) -> api.MapRemoveResult:
        """Removes a key."""
        write = MapRemove(channel, key, if_unchanged_since=if_unchanged_since, idempotency_key=idempotency_key)
        params = _remove_params(write)
        return self._client.call(params, timeout_seconds=timeout_seconds)

    def batch(
        self, writes: Sequence[MapSet | MapRemove], *, ordered: bool = False, timeout_seconds: float | None = None
    ) -> list[api.MapWriteSuccess | api.PublishFailure]:
        """Sets and removes several keys in one request. Returns a result or an error for each, in the same order.

        With `ordered`, a write is applied only after the earlier ones of its map, also if it is retried.
        """
        if not writes:
            return []
        return self._run(_batch_call(writes, ordered), timeout_seconds).map_results or []

    def clear(
        self, channel: str, *, idempotency_key: str | Omitted | None = OMITTED, timeout_seconds: float | None = None
    ) -> api.MapClearResult:
        """Removes all keys."""
        params = api.MapClearParams(channel=channel, idempotency_key=key_or_random(idempotency_key))
        return self._client.call(params, timeout_seconds=timeout_seconds)

    def get(
        self, channel: str, *, key: str | None = None, limit: int | None = None, timeout_seconds: float | None = None
    ) -> api.MapGetResult:
        """Reads the whole map, or only `key`."""
        params = api.MapGetParams(channel=channel, key=key, limit=limit)
        return self._client.call(params, timeout_seconds=timeout_seconds)


class AsyncMaps:
    """The calls of `AsyncLumesh.map`."""

    def __init__(
        self, client: AsyncCaller, run: Callable[[Call[api.BatchResult], float | None], Awaitable[api.BatchResult]]
    ) -> None:
        self._client = client
        self._run = run

    async def set(
        self,
        channel: str,
        key: str,
        data: Any,
        *,
        as_string: bool | None = None,
        only: Literal["new", "exists"] | None = None,
        version: int | None = None,
        version_epoch: str | None = None,
        if_unchanged_since: str | None = None,
        idempotency_key: str | Omitted | None = OMITTED,
        timeout_seconds: float | None = None,
    ) -> api.MapSetResult:
        """Sets a key to a string as text, bytes as binary data, or any other value as JSON."""
        write = MapSet(
            channel,
            key,
            data,
            as_string=as_string,
            only=only,
            version=version,
            version_epoch=version_epoch,
            if_unchanged_since=if_unchanged_since,
            idempotency_key=idempotency_key,
        )
        params = _set_params(write)
        return await self._client.call(params, timeout_seconds=timeout_seconds)

    async def remove(
        self,
        channel: str,
        key: str,
        *,
        if_unchanged_since: str | None = None,
        idempotency_key: str | Omitted | None = OMITTED,
        timeout_seconds: float | None = None,
    ) -> api.MapRemoveResult:
        """Removes a key."""
        write = MapRemove(channel, key, if_unchanged_since=if_unchanged_since, idempotency_key=idempotency_key)
        params = _remove_params(write)
        return await self._client.call(params, timeout_seconds=timeout_seconds)

    async def batch(
        self, writes: Sequence[MapSet | MapRemove], *, ordered: bool = False, timeout_seconds: float | None = None
    ) -> list[api.MapWriteSuccess | api.PublishFailure]:
        """Sets and removes several keys in one request. Returns a result or an error for each, in the same order.

        With `ordered`, a write is applied only after the earlier ones of its map, also if it is retried.
        """
        if not writes:
            return []
        return (await self._run(_batch_call(writes, ordered), timeout_seconds)).map_results or []

    async def clear(
        self, channel: str, *, idempotency_key: str | Omitted | None = OMITTED, timeout_seconds: float | None = None
    ) -> api.MapClearResult:
        """Removes all keys."""
        params = api.MapClearParams(channel=channel, idempotency_key=key_or_random(idempotency_key))
        return await self._client.call(params, timeout_seconds=timeout_seconds)

    async def get(
        self, channel: str, *, key: str | None = None, limit: int | None = None, timeout_seconds: float | None = None
    ) -> api.MapGetResult:
        """Reads the whole map, or only `key`."""
        params = api.MapGetParams(channel=channel, key=key, limit=limit)
        return await self._client.call(params, timeout_seconds=timeout_seconds)
