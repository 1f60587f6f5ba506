"""Sends calls, and retries them on the next node."""

import asyncio
import json
import random
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from ._async_http import AsyncPools
from ._codec import Params, encode, result_type
from ._congestion import Congestion
from ._error import LumeshError
from ._failover import Failover
from ._http import Endpoint, NotSentError, Request, Response
from ._response import parse_response
from ._sync_http import Pools
from ._trio import is_in_trio, run_in_asyncio

FIRST_BACKOFF_SECONDS = 0.05
MAX_BACKOFF_SECONDS = 2.0
MIN_ATTEMPT_SECONDS = 0.25
"""An attempt with less time than this would only replace the last error with a timeout."""
MIN_WAIT_SECONDS = 0.01
"""A call that gets its slot faster than this is not part of a backlog."""
MAX_WAIT_SECONDS = 2_000_000.0
"""Sockets and locks raise OverflowError for much longer timeouts."""
RESPONSE_RESERVE_SECONDS = 2.0
"""A call stops waiting for a slot this long before its deadline, so that nodes get no requests that will time out."""


def check_duration(name: str, seconds: float) -> float:
    if not seconds > 0:
        raise ValueError(f"{name} must be a number above 0, but is {seconds}")
    return seconds


@dataclass
class Cluster:
    """The settings of a client, and the node that it currently uses."""

    endpoints: list[Endpoint]
    encoder: json.JSONEncoder
    timeout_seconds: float
    attempt_timeout_seconds: float
    current: int = 0

    def retry_delay(self, error: LumeshError, failures: int, max_seconds: float = float("inf")) -> float:
        """Returns the delay after a number of failures. It is random, so that backends do not retry in step."""
        # Do not increase the delay after `group_limited`, or the group would stay below its allowed rate.
        doublings = min(failures - 1, 16) if error.group is None else 0
        backoff = min(FIRST_BACKOFF_SECONDS * 2.0**doublings, MAX_BACKOFF_SECONDS)
        backoff *= random.uniform(0.5, 1)
        requested = error.retry_after_seconds or 0
        # The Retry-After of a proxy says nothing about the addresses that have not been tried. It is often a fixed
        # value, so it is no reason to give up either.
        if error.code == "unreachable" and (failures < len(self.endpoints) or requested > max_seconds):
            return backoff
        jitter = random.uniform(0, 0.5) * max(min(requested, max_seconds - requested), 0)
        return max(backoff, requested + jitter)


class Call[ResultT]:
    """One call across all its attempts."""

    def __init__(self, params: Params[ResultT]) -> None:
        self.params = params
        self.is_repeatable = params._is_repeatable or getattr(params, "idempotency_key", None) is not None

    def accept(self, result: ResultT) -> ResultT:
        """Returns the call's result, or raises an error if part of the call must be repeated."""
        return result

    def failed(self, error: LumeshError) -> None:
        """Called with the error of each attempt, whose `executed` then describes only that attempt."""

    def give_up(self, error: LumeshError) -> ResultT:
        """Ends the call after its last attempt has failed."""
        raise error


class Attempts[ResultT]:
    """Sends a call until it succeeds, fails permanently, or has no time left."""

    def __init__(
        self,
        cluster: Cluster,
        call: Call[ResultT],
        timeout_seconds: float | None = None,
        *,
        attempt_timeout_seconds: float = float("inf"),
        max_attempts: int | None = None,
        earlier_failures: int = 0,
        needs_slot: bool = True,
    ) -> None:
        # The node holds a pull on purpose, so that time is added to both limits.
        wait_seconds = getattr(call.params, "wait_seconds", None) or 0
        limit = cluster.timeout_seconds if timeout_seconds is None else timeout_seconds
        self._cluster = cluster
        self._call = call
        self._timeout_seconds = limit
        self._deadline = time.monotonic() + check_duration("timeout_seconds", limit) + wait_seconds
        self._attempt_seconds = min(attempt_timeout_seconds, cluster.attempt_timeout_seconds) + wait_seconds
        self._max_attempts = max_attempts
        self._failures = 0
        self._failover = Failover(len(cluster.endpoints), earlier_failures)
        self._node = 0
        self.sent_at = 0.0
        """The monotonic time at which the latest attempt began."""
        self._needs_slot = needs_slot and not wait_seconds
        self._last_error: LumeshError | None = None
        self._turn: threading.Semaphore | asyncio.Semaphore | None = None
        self._encode()

    def run(self, pools: Pools) -> ResultT:
        try:
            return self._run(pools)
        finally:
            self._end_turn()

    async def run_async(self, pools: AsyncPools) -> ResultT:
        if is_in_trio():
            return await run_in_asyncio(lambda: self.run_async(pools))
        try:
            return await self._run_async(pools)
        finally:
            self._end_turn()

    def _run(self, pools: Pools) -> ResultT:
        while True:
            pool = pools.current()
            asked_at = time.monotonic()
            if self._needs_slot and not pool.slots.acquire(self._slot_seconds(), is_retry=self._failures > 0):
                break
            try:
                if self._has_waited_too_long(pool.slots.congestion, asked_at):
                    break
                request = self._request()
                with self._recorded_in(pool.slots.congestion):
                    return self._result(request, pool.send(request))
            except LumeshError as error:
                if (delay := self._delay_after(error)) is None:
                    return self._call.give_up(error)
            finally:
                if self._needs_slot:
                    pool.slots.release()
            retry_at = time.monotonic() + delay
            if (group := self._group_needing_turn()) is not None:
                self._turn = pool.slots.take_turn(group, self._turn_seconds())
                if self._turn is None:
                    break
            time.sleep(max(retry_at - time.monotonic(), 0))
        return self._give_up_waiting()

    async def _run_async(self, pools: AsyncPools) -> ResultT:
        while True:
            pool = await pools.current()
            asked_at = time.monotonic()
            if self._needs_slot and not await pool.slots.acquire(self._slot_seconds(), is_retry=self._failures > 0):
                break
            try:
                if self._has_waited_too_long(pool.slots.congestion, asked_at):
                    break
                request = self._request()
                with self._recorded_in(pool.slots.congestion):
                    return self._result(request, await pool.send(request))
            except LumeshError as error:
                if (delay := self._delay_after(error)) is None:
                    return self._call.give_up(error)
            finally:
                if self._needs_slot:
                    pool.slots.release()
            retry_at = time.monotonic() + delay
            if (group := self._group_needing_turn()) is not None:
                self._turn = await pool.slots.take_turn(group, self._turn_seconds())
                if self._turn is None:
                    break
            await asyncio.sleep(max(retry_at - time.monotonic(), 0))
        return self._give_up_waiting()

    def _group_needing_turn(self) -> str | None:
        return self._last_error.group if self._last_error is not None and self._turn is None else None

    def _turn_seconds(self) -> float:
        return min(max(self._seconds_left() - MIN_ATTEMPT_SECONDS, 0.001), MAX_WAIT_SECONDS)

    def _end_turn(self) -> None:
        if self._turn is not None:
            self._turn.release()

    def _seconds_left(self) -> float:
        return max(self._deadline - time.monotonic(), 0.001)

    def _slot_seconds(self) -> float:
        seconds = min(self._seconds_left(), MAX_WAIT_SECONDS)
        return max(seconds - RESPONSE_RESERVE_SECONDS, seconds / 2)

    def _has_waited_too_long(self, congestion: Congestion, asked_at: float) -> bool:
        now = time.monotonic()
        has_waited = self._needs_slot and now - asked_at > MIN_WAIT_SECONDS
        return has_waited and self._seconds_left() < congestion.needed_seconds(self._timeout_seconds, now)

    @contextmanager
    def _recorded_in(self, congestion: Congestion) -> Iterator[None]:
        try:
            yield
        except LumeshError as error:
            if self._needs_slot:
                congestion.record(self.sent_at, time.monotonic(), error)
            raise
        if self._needs_slot:
            congestion.record(self.sent_at, time.monotonic())

    def _give_up_waiting(self) -> ResultT:
        message = (
            "the call timed out while too many requests were in flight; "
            "use batch, or raise max_in_flight if the nodes are not overloaded"
        )
        return self._call.give_up(self._last_error or LumeshError("timeout", message, retry=True, executed=False))

    def _encode(self) -> None:
        self._params = self._call.params
        self._body = self._cluster.encoder.encode(encode(self._params)).encode()

    def _request(self) -> Request:
        if self._params is not self._call.params:
            self._encode()
        self._node, self.sent_at = self._cluster.current, time.monotonic()
        seconds = min(self._attempt_seconds, self._seconds_left(), MAX_WAIT_SECONDS)
        connect_seconds = self._failover.connect_seconds(self._seconds_left(), seconds)
        endpoint = self._cluster.endpoints[self._node]
        return Request(endpoint, f"/v2/{self._params._method}", self._body, seconds, connect_seconds)

    def _result(self, request: Request, response: Response) -> ResultT:
        return self._call.accept(parse_response(request.url, response, result_type(self._params)))

    def _track_effect(self, error: LumeshError) -> None:
        """Makes `executed` describe all attempts so far."""
        if isinstance(error, NotSentError):
            error.executed = False
        self._call.failed(error)
        if self._last_error is not None and self._last_error.executed is not False:
            error.executed = None

    def _delay_after(self, error: LumeshError) -> float | None:
        """Moves on to the next node, and returns the delay before the next attempt, or None if there is none."""
        self._track_effect(error)
        if not error.retry and error.code != "invalid_response":
            return None
        nodes = len(self._cluster.endpoints)
        # Switch to the next node, unless a concurrent call has already done so. Stay after `group_limited`, because
        # that error does not mean that the node is unhealthy.
        if self._cluster.current == self._node and error.group is None:
            self._cluster.current = (self._node + 1) % nodes
        self._failures += 1
        self._failover.record_failure(error)
        self._last_error = error
        delay = self._cluster.retry_delay(error, self._failures, self._seconds_left() - MIN_ATTEMPT_SECONDS)
        is_over = self._failures == self._max_attempts or delay + MIN_ATTEMPT_SECONDS > self._seconds_left()
        is_safe = self._call.is_repeatable or error.executed is False
        # After an invalid response, only another address can help.
        can_help = error.retry or self._failures < nodes
        return delay if is_safe and can_help and not is_over else None
