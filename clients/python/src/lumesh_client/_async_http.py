"""Sends requests with aiohttp, on connections that belong to one event loop of one process.

aiohttp is imported on first use, because the import is slow and most synchronous programs do not need it.
"""

import asyncio
import atexit
import math
import re
from collections.abc import AsyncGenerator
from urllib.parse import quote, unquote, urlsplit

lazy import aiohttp

from ._http import MAX_IDLE_SECONDS, Request, Response, basic_auth, network_error
from ._process import ProcessId, current_process
from ._slots import AsyncSlots
from ._tracebacks import hides_async_frames
from ._trio import is_in_trio, run_in_asyncio

CONNECT_SHARE = 0.9
"""Connecting times out before the whole request does, so that the error shows that nothing was sent."""

_open_pools: set[AsyncPool] = set()
"""Prevents the garbage collection of open pools. In a child process, that would remove the sockets from the parent's
event loop."""


class AsyncPool:
    """The connections of one client in one event loop."""

    def __init__(self, max_in_flight: int) -> None:
        self.process = current_process()
        self.loop = asyncio.get_running_loop()
        self.slots = AsyncSlots(max_in_flight)
        connector = aiohttp.TCPConnector(limit=0, keepalive_timeout=MAX_IDLE_SECONDS)
        self._session = aiohttp.ClientSession(connector=connector, cookie_jar=aiohttp.DummyCookieJar())
        _open_pools.add(self)

    @hides_async_frames
    async def send(self, request: Request) -> Response:
        endpoint, seconds = request.endpoint, request.timeout_seconds
        timeout = aiohttp.ClientTimeout(
            total=seconds,
            connect=min(request.connect_seconds or seconds, seconds * CONNECT_SHARE),
            ceil_threshold=math.inf,
        )
        # aiohttp sends `proxy_headers` only when it opens a tunnel. Tracers modify the headers, so they are copied.
        is_https = urlsplit(endpoint.url).scheme == "https"
        proxy_headers = _proxy_headers(endpoint.proxy_credentials)
        headers = endpoint.headers | ({} if is_https else proxy_headers)
        try:
            async with self._session.post(
                request.url,
                data=request.body,
                headers=headers,
                proxy=endpoint.proxy,
                proxy_headers=proxy_headers if is_https else None,
                ssl=endpoint.ssl_context() or True,
                allow_redirects=False,
                timeout=timeout,
            ) as response:
                return Response(response.status, response.headers.get("retry-after"), await response.read())
        except aiohttp.ClientHttpProxyError as refusal:
            return Response(refusal.status, None, b"")
        except (TimeoutError, aiohttp.ClientError) as cause:
            if isinstance(cause, aiohttp.ClientResponseError):
                _remove_request_headers(cause)
            is_timeout = isinstance(cause, TimeoutError)
            was_connected = not isinstance(cause, aiohttp.ClientConnectorError | aiohttp.ConnectionTimeoutError)
            raise network_error(request, cause, is_timeout=is_timeout, was_connected=was_connected) from cause

    async def close(self) -> None:
        _open_pools.discard(self)
        await self._session.close()


def _proxy_headers(credentials: str) -> dict[str, str]:
    """Encodes a proxy's credentials in Latin-1, as aiohttp does for a URL, or in UTF-8 if they do not fit."""
    if not credentials:
        return {}
    user, _, password = credentials.partition(":")
    text = unquote(f"{user}:{password}", errors="surrogateescape")
    # An escape sequence that is not valid UTF-8 is a literal part of the credentials.
    text = re.sub(r"[\udc80-\udcff]", lambda byte: quote(byte[0], errors="surrogateescape"), text)
    return {"proxy-authorization": basic_auth(text, "latin-1" if max(text) <= "\xff" else "utf-8")}


def _remove_request_headers(error: aiohttp.ClientResponseError) -> None:
    """The error for an invalid response would show the request's credentials in its repr."""
    info = error.request_info
    headers = info.headers.copy()
    headers.clear()
    error.request_info = type(info)(info.url, info.method, type(info.headers)(headers), info.real_url)
    error.args = (error.request_info, error.history)


async def _close_with_loop(pool: AsyncPool) -> AsyncGenerator[None]:
    """An event loop has no shutdown hook, but it closes a suspended generator at shutdown or when it is collected."""
    try:
        yield
    finally:
        if pool.process == current_process():
            await pool.close()


def _own_pools() -> list[AsyncPool]:
    return [pool for pool in _open_pools.copy() if pool.process == current_process()]


@atexit.register
def _close_at_exit() -> None:
    for pool in _own_pools():
        if pool.loop.is_closed():
            asyncio.run(pool.close())
        elif not pool.loop.is_running():
            pool.loop.run_until_complete(pool.close())


class AsyncPools:
    """Gives each event loop its own pool. Under WSGI, Django and Flask run each async view in a new loop."""

    def __init__(self, max_in_flight: int) -> None:
        self._max_in_flight = max_in_flight
        self._pools: dict[tuple[ProcessId, asyncio.AbstractEventLoop], tuple[AsyncPool, AsyncGenerator[None]]] = {}

    async def current(self) -> AsyncPool:
        key = (current_process(), asyncio.get_running_loop())
        if (entry := self._pools.get(key)) and entry[0] in _open_pools:
            return entry[0]
        pool = AsyncPool(self._max_in_flight)
        closer = _close_with_loop(pool)
        self._pools[key] = (pool, closer)
        await anext(closer)
        await self._forget_closed_loops()
        return pool

    async def close(self) -> None:
        if is_in_trio():
            await run_in_asyncio(self.close)
        elif entry := self._pools.pop((current_process(), asyncio.get_running_loop()), None):
            await entry[1].aclose()

    async def _forget_closed_loops(self) -> None:
        for process, loop in self._pools.copy():
            if loop.is_closed():
                self._pools.pop((process, loop), None)
        # A program that calls loop.close() itself may have skipped the loop's shutdown.
        for pool in _own_pools():
            if pool.loop.is_closed():
                await pool.close()
