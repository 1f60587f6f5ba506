"""Adds an idle timeout and a separate connect timeout to the connections of urllib3.

urllib3's connect timeout also limits the upload of the body, and reports a stalled TLS handshake as a read timeout.
"""

import time
from contextvars import ContextVar
from typing import Any

from urllib3 import HTTPConnectionPool, HTTPResponse, connection, exceptions

from ._http import MAX_IDLE_SECONDS

connect_seconds: ContextVar[float | None] = ContextVar("connect_seconds", default=None)
"""The connect timeout of the current request. urllib3 has no argument that would pass it to the connection."""


class HTTPConnection(connection.HTTPConnection):
    _used_at = 0.0
    """The wall-clock time of the last response. A monotonic clock may stop while a serverless function is frozen."""

    def connect(self) -> None:
        timeout: Any = self.timeout
        self.timeout = connect_seconds.get() or timeout
        try:
            super().connect()
        except TimeoutError as cause:
            raise exceptions.ConnectTimeoutError(self, "the handshake timed out") from cause
        finally:
            self.timeout = timeout
        self.sock.settimeout(timeout)

    def getresponse(self, *args: Any, **kwargs: Any) -> HTTPResponse:  # type: ignore[override]
        # niquests replaces urllib3 with a fork that passes arguments.
        response = super().getresponse(*args, **kwargs)
        self._used_at = time.time()
        return response

    @property
    def is_connected(self) -> bool:
        return time.time() - self._used_at <= MAX_IDLE_SECONDS and super().is_connected


class HTTPSConnection(HTTPConnection, connection.HTTPSConnection):
    pass


_SUBCLASSES: dict[type, Any] = {connection.HTTPConnection: HTTPConnection, connection.HTTPSConnection: HTTPSConnection}


def add_timeouts(pool: HTTPConnectionPool) -> None:
    """Keeps a connection class that another library has installed, for example to record requests in tests.

    Call this before each request, because vcrpy installs a different class for each cassette.
    """
    installed = type(pool).ConnectionCls
    pool.ConnectionCls = _SUBCLASSES.get(installed, installed)
