"""Sends requests with urllib3, on connections that belong to one process."""

import ssl
import time
from collections.abc import Sequence
from urllib.parse import unquote, urlsplit

import urllib3
from urllib3 import exceptions

from ._connection import add_timeouts, connect_seconds
from ._failover import CONNECT_SECONDS
from ._http import Endpoint, NotSentError, Request, Response, basic_auth, network_error
from ._process import ProcessId, current_process
from ._slots import Slots
from ._tracebacks import hides_frames

NO_RETRIES = urllib3.Retry(False)


class Pool:
    """The connections of one client in one process."""

    def __init__(self, endpoints: Sequence[Endpoint], max_in_flight: int) -> None:
        self.slots = Slots(max_in_flight)
        self._routes = {endpoint: _route(endpoint, max_in_flight) for endpoint in endpoints}

    @hides_frames
    def send(self, request: Request) -> Response:
        if request.connect_seconds is not None or request.timeout_seconds < 3 * CONNECT_SECONDS:
            return self._send(request, request.connect_seconds)
        # urllib3 tries the IP addresses of a host name in turn, and each gets the whole connect timeout. A first pass
        # with a short timeout reaches the addresses that follow a lost machine.
        deadline = time.monotonic() + request.timeout_seconds
        try:
            return self._send(request, CONNECT_SECONDS)
        except NotSentError as error:
            seconds_left = deadline - time.monotonic()
            if error.code != "timeout" or seconds_left <= 0:
                raise
        return self._send(request._replace(timeout_seconds=seconds_left), None)

    def _send(self, request: Request, connect_timeout: float | None) -> Response:
        connections, prefix = self._routes[request.endpoint]
        add_timeouts(connections)
        connect_seconds.set(connect_timeout)
        try:
            response = connections.urlopen(
                "POST",
                prefix + request.path,
                body=request.body,
                # Tracers look for the headers among the keyword arguments, and add their own to the dictionary.
                headers=dict(request.endpoint.headers),
                retries=NO_RETRIES,
                redirect=False,
                assert_same_host=False,
                timeout=urllib3.Timeout(total=request.timeout_seconds),
            )
        except exceptions.HTTPError as cause:
            reason = cause.original_error if isinstance(cause, exceptions.ProxyError) else cause
            # In urllib3, the error for a refused connection is a subclass of the error for a connect timeout.
            is_refused = isinstance(reason, exceptions.NewConnectionError)
            is_timeout = isinstance(reason, exceptions.TimeoutError) and not is_refused
            was_connected = not isinstance(reason, exceptions.ConnectTimeoutError)
            raise network_error(request, cause, is_timeout=is_timeout, was_connected=was_connected) from cause
        return Response(response.status, response.headers.get("retry-after"), response.data)

    def close(self) -> None:
        for connections, _ in self._routes.values():
            connections.close()


@hides_frames
def _route(endpoint: Endpoint, size: int) -> tuple[urllib3.HTTPConnectionPool, str]:
    """Returns the connections to a node, and the text that precedes a method's path in the request line."""
    url, proxy, context = urlsplit(endpoint.url), endpoint.proxy, endpoint.ssl_context()
    if proxy is None:
        manager = urllib3.PoolManager(maxsize=size, ssl_context=context)
    else:
        # urllib3 would create this context from the class that it imported, which gevent may have replaced since.
        proxy_context = ssl.create_default_context() if urlsplit(proxy).scheme == "https" else None
        credentials = unquote(endpoint.proxy_credentials)
        manager = urllib3.ProxyManager(
            proxy,
            proxy_headers={"proxy-authorization": basic_auth(credentials)} if credentials else {},
            proxy_ssl_context=proxy_context,
            maxsize=size,
            ssl_context=context,
        )
    connections = manager.connection_from_url(endpoint.url)
    return connections, endpoint.url if proxy and url.scheme == "http" else url.path


class Pools:
    """Gives each process its own pool. Processes that shared a connection would read each other's responses."""

    def __init__(self, endpoints: Sequence[Endpoint], max_in_flight: int) -> None:
        self._endpoints = endpoints
        self._max_in_flight = max_in_flight
        self._pools: dict[ProcessId, Pool] = {}
        """Inherited pools are never closed, because another thread may have held their locks during the fork."""

    def current(self) -> Pool:
        key = current_process()
        return self._pools.get(key) or self._pools.setdefault(key, Pool(self._endpoints, self._max_in_flight))

    def close(self) -> None:
        if pool := self._pools.pop(current_process(), None):
            pool.close()
