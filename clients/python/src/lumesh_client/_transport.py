"""Builds requests, parses responses and decides on retries. The synchronous and asynchronous classes do the I/O."""

import asyncio
import json
import random
import ssl
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Generic, TypedDict

import httpx

from . import api
from ._codec import Params, ResultT, decode, encode, result_type
from ._error import LumeshError

FIRST_BACKOFF_SECONDS = 0.05
MAX_BACKOFF_SECONDS = 2.0
MIN_ATTEMPT_SECONDS = 0.25
"""An attempt with less time than this would only replace the last error with a timeout."""
PROXY_FAILURES = (408, 429, 502, 503, 504)
"""Statuses with which a proxy reports that it has no working node."""
NOT_CONNECTED = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout)


def backoff_seconds(failures: int) -> float:
    """Returns the delay after a number of failures. It is random, so that backends do not retry in step."""
    return min(FIRST_BACKOFF_SECONDS * 2.0 ** min(failures - 1, 16), MAX_BACKOFF_SECONDS) * random.uniform(0.5, 1)


def check_duration(name: str, seconds: float) -> float:
    if not seconds > 0:
        raise ValueError(f"{name} must be a number above 0, but is {seconds}")
    return seconds


def to_exception(error: api.ApiError) -> LumeshError:
    return LumeshError(error.code, error.message, error.retry, error.field, error.retry_after_seconds)


class HttpOptions(TypedDict):
    """The arguments of an httpx client."""

    auth: tuple[str, str] | None
    verify: ssl.SSLContext | bool
    limits: httpx.Limits


@dataclass
class Cluster:
    """The addresses and time limits of a client, and the node that it currently uses."""

    urls: list[str]
    timeout_seconds: float
    attempt_timeout_seconds: float
    current: int = 0


def parse_urls(url: str | Sequence[str]) -> list[str]:
    urls = [url] if isinstance(url, str) else list(url)
    if not urls:
        raise ValueError("url is an empty list; give the address of at least one node")
    for text in urls:
        try:
            parsed = httpx.URL(text)
        except httpx.InvalidURL:
            parsed = httpx.URL()
        if parsed.userinfo:
            raise ValueError("url must not contain credentials; use user and password")
        if parsed.scheme not in ("http", "https") or not parsed.host or parsed.query or parsed.fragment:
            raise ValueError(f'url must be an address such as http://127.0.0.1:6789, but is "{text}"')
    return [text.rstrip("/") for text in urls]


class Call(Generic[ResultT]):
    """One call across all its attempts."""

    def __init__(self, params: Params[ResultT]) -> None:
        self.params = params
        self.is_repeatable = params._is_repeatable or getattr(params, "idempotency_key", None) is not None

    def accept(self, result: ResultT) -> ResultT:
        """Returns the call's result, or raises an error if part of the call must be repeated."""
        return result

    def give_up(self, error: LumeshError) -> ResultT:
        """Ends the call after its last attempt has failed."""
        raise error


class Attempts(Generic[ResultT]):
    """Sends a call until it succeeds, fails permanently, or has no time left."""

    def __init__(
        self,
        cluster: Cluster,
        call: Call[ResultT],
        timeout_seconds: float | None = None,
        *,
        attempt_timeout_seconds: float = float("inf"),
        max_attempts: int | None = None,
    ) -> None:
        # The node holds a pull on purpose, so that time is added to both limits.
        wait_seconds = getattr(call.params, "wait_seconds", None) or 0
        limit = cluster.timeout_seconds if timeout_seconds is None else timeout_seconds
        self._cluster = cluster
        self._call = call
        self._deadline = time.monotonic() + check_duration("timeout_seconds", limit) + wait_seconds
        self._attempt_seconds = min(attempt_timeout_seconds, cluster.attempt_timeout_seconds) + wait_seconds
        self._max_attempts = max_attempts
        self._failures = 0
        self._node = 0

    def run(self, http: httpx.Client) -> ResultT:
        while True:
            request = self._request(http)
            try:
                try:
                    return self._result(http.send(request))
                except httpx.RequestError as cause:
                    raise _network_error(request, cause) from cause
            except LumeshError as error:
                if (delay := self._delay_after(error)) is None:
                    return self._call.give_up(error)
            time.sleep(delay)

    async def run_async(self, http: httpx.AsyncClient) -> ResultT:
        while True:
            request = self._request(http)
            try:
                try:
                    return self._result(await http.send(request))
                except httpx.RequestError as cause:
                    raise _network_error(request, cause) from cause
            except LumeshError as error:
                if (delay := self._delay_after(error)) is None:
                    return self._call.give_up(error)
            await asyncio.sleep(delay)

    def _request(self, http: httpx.Client | httpx.AsyncClient) -> httpx.Request:
        params = self._call.params
        self._node = self._cluster.current
        return http.build_request(
            "POST",
            f"{self._cluster.urls[self._node]}/v2/{params._method}",
            content=json.dumps(encode(params), separators=(",", ":"), ensure_ascii=False, allow_nan=False),
            headers={"content-type": "application/json"},
            timeout=max(min(self._attempt_seconds, self._deadline - time.monotonic()), 0.001),
        )

    def _result(self, response: httpx.Response) -> ResultT:
        url, status = response.request.url, response.status_code
        try:
            body: Any = response.json()
            if status == 200 and isinstance(body, dict):
                return self._call.accept(decode(result_type(self._call.params), body))
            raise to_exception(decode(api.ApiError, {**body["error"]}))
        except (ValueError, KeyError, TypeError) as cause:
            if status in PROXY_FAILURES:
                raise LumeshError("unreachable", f"{url} responded with status {status}", retry=True) from None
            hint = "check that url is the API port of lumesh 0.6 or later"
            message = f"{url} sent an unexpected response with status {status}; {hint}"
            raise LumeshError("invalid_response", message) from cause

    def _delay_after(self, error: LumeshError) -> float | None:
        """Moves on to the next node, and returns the delay before the next attempt, or None if there is none."""
        if not error.retry:
            return None
        # Concurrent calls that fail on the same node move on by one node, not by one each.
        if self._cluster.current == self._node:
            self._cluster.current = (self._node + 1) % len(self._cluster.urls)
        self._failures += 1
        delay = max(backoff_seconds(self._failures), error.retry_after_seconds or 0)
        seconds_left = self._deadline - time.monotonic()
        is_over = self._failures == self._max_attempts or delay + MIN_ATTEMPT_SECONDS > seconds_left
        is_safe = self._call.is_repeatable or isinstance(error.__cause__, NOT_CONNECTED)
        return delay if is_safe and not is_over else None


def _network_error(request: httpx.Request, cause: httpx.RequestError) -> LumeshError:
    if isinstance(cause, httpx.TimeoutException):
        seconds = request.extensions["timeout"]["read"]
        return LumeshError("timeout", f"{request.url} did not respond within {seconds:.1f} seconds", retry=True)
    return LumeshError("unreachable", f"the request to {request.url} failed: {cause!r}", retry=True)
