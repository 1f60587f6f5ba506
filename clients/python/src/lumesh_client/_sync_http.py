"""Sends requests with urllib3, on connections that belong to one process."""

from collections.abc import Sequence
from urllib.parse import urlsplit

import urllib3
from urllib3 import exceptions

from ._http import Endpoint, Request, Response, network_error, proxy_headers
from ._process import ProcessId, current_process
from ._slots import Slots

NO_RETRIES = urllib3.Retry(False)


class Pool:
    """The connections of one client in one process."""

    def __init__(self, endpoints: Sequence[Endpoint], max_in_flight: int) -> None:
        self.slots = Slots(max_in_flight)
        self._routes = {endpoint: _route(endpoint, max_in_flight) for endpoint in endpoints}

    def send(self, request: Request) -> Response:
        connections, prefix = self._routes[request.endpoint]
        try:
            response = connections.urlopen(
                "POST",
                prefix + request.path,
                request.body,
                request.endpoint.headers,
                retries=NO_RETRIES,
                redirect=False,
                assert_same_host=False,
                timeout=urllib3.Timeout(total=request.timeout_seconds),
            )
        except exceptions.HTTPError as cause:
            # In urllib3, the error for a refused connection is a subclass of the error for a connect timeout.
            is_refused = isinstance(cause, exceptions.NewConnectionError)
            is_timeout = isinstance(cause, exceptions.TimeoutError) and not is_refused
            was_connected = not isinstance(cause, exceptions.ConnectTimeoutError)
            raise network_error(request, cause, is_timeout=is_timeout, was_connected=was_connected) from cause
        return Response(response.status, response.headers.get("retry-after"), response.data)

    def close(self) -> None:
        for connections, _ in self._routes.values():
            connections.close()


def _route(endpoint: Endpoint, size: int) -> tuple[urllib3.HTTPConnectionPool, str]:
    """Returns the connections to a node, and the text that precedes a method's path in the request line."""
    url, proxy, context = urlsplit(endpoint.url), endpoint.proxy, endpoint.ssl_context
    if proxy is None:
        manager = urllib3.PoolManager(maxsize=size, ssl_context=context)
    else:
        manager = urllib3.ProxyManager(proxy, proxy_headers=proxy_headers(proxy), maxsize=size, ssl_context=context)
    return manager.connection_from_url(endpoint.url), endpoint.url if proxy and url.scheme == "http" else url.path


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
