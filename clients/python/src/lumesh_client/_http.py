"""The settings, responses and errors that the synchronous and the asynchronous HTTP library have in common."""

import base64
import functools
import ipaddress
import os
import re
import ssl
import urllib.request
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import SplitResult, urlsplit

import certifi

from ._codec import OMITTED, Omitted
from ._error import LumeshError

MAX_IDLE_SECONDS = 4
"""A connection that has been idle for longer may have been dropped without notice."""


@dataclass(frozen=True, eq=False)
class Endpoint:
    """The address of a node, and how to connect to it."""

    url: str
    headers: dict[str, str] = field(repr=False)
    proxy: str | None
    """The proxy's address has no credentials, because the HTTP libraries quote it in their errors."""
    proxy_credentials: str = field(repr=False)
    """The percent-encoded `user:password` from the proxy's address, or an empty string."""
    ssl_context: Callable[[], ssl.SSLContext | None]


class Request(NamedTuple):
    endpoint: Endpoint
    path: str
    body: bytes
    timeout_seconds: float
    connect_seconds: float | None

    @property
    def url(self) -> str:
        return self.endpoint.url + self.path


class Response(NamedTuple):
    status: int
    retry_after: str | None
    body: bytes


class NotSentError(LumeshError):
    """The client could not connect, so any call is safe to repeat."""


def network_error(request: Request, cause: Exception, *, is_timeout: bool, was_connected: bool) -> LumeshError:
    kind = LumeshError if was_connected else NotSentError
    if is_timeout:
        expected = "respond" if was_connected else "accept a connection"
        early_seconds = None if was_connected else request.connect_seconds
        seconds = early_seconds or request.timeout_seconds
        return kind("timeout", f"{request.url} did not {expected} within {seconds:.1f} seconds", True)
    return kind("unreachable", f"the request to {request.url} failed: {type(cause).__name__}: {cause}", True)


def create_endpoints(
    url: str | Sequence[str],
    *,
    user: str | None,
    password: str | None,
    proxy: str | Omitted | None,
    ssl_context: ssl.SSLContext | None,
) -> list[Endpoint]:
    urls = [_check_url(text) for text in ([url] if isinstance(url, str) else url)]
    if not urls:
        raise ValueError("url is an empty list; give the address of at least one node")
    if (user is None) != (password is None):
        raise ValueError("give both user and password, or neither")
    headers = {"content-type": "application/json"}
    if user is not None:
        headers["authorization"] = basic_auth(f"{user}:{password}")
    needs_default = ssl_context is None and any(urlsplit(text).scheme == "https" for text in urls)
    context = _default_context() if needs_default else lambda: ssl_context
    return [Endpoint(text, headers, *_split_proxy(_proxy_for(text, proxy)), context) for text in urls]


def _default_context() -> Callable[[], ssl.SSLContext]:
    """Returns a function that creates the context again if gevent has replaced its class.

    gevent does that in each worker process of `gunicorn --preload`. An older context then raises RecursionError.
    """
    has_own_authorities = os.environ.get("SSL_CERT_FILE") or os.environ.get("SSL_CERT_DIR")

    @functools.cache
    def context_for(_class: type) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=None if has_own_authorities else certifi.where())

    # Loading the authorities now keeps that work out of the event loop.
    context_for(ssl.SSLContext)
    return lambda: context_for(ssl.SSLContext)


def _split_proxy(proxy: str | None) -> tuple[str | None, str]:
    """Returns the address of a proxy without its credentials, and the credentials."""
    url = urlsplit(proxy or "")
    credentials, _, host = url.netloc.rpartition("@")
    return url._replace(netloc=host).geturl() if credentials else proxy, credentials


def basic_auth(credentials: str, encoding: str = "utf-8") -> str:
    return f"Basic {base64.b64encode(credentials.encode(encoding)).decode()}"


def _is_http_address(text: str) -> bool:
    try:
        url = urlsplit(text)
        return bool(url.scheme in ("http", "https") and url.hostname and url.port != 0 and not url.query + url.fragment)
    except ValueError:
        return False


def _check_url(text: str) -> str:
    is_valid = _is_http_address(text)
    # A password with a character such as "/" makes the address invalid.
    if "@" in (urlsplit(text).netloc if is_valid else text):
        raise ValueError("url must not contain credentials; use user and password")
    scheme = text.partition("://")[0].lower()
    if scheme in ("ws", "wss"):
        raise ValueError(
            "url must be an HTTP address, because only the TypeScript client publishes over a WebSocket; "
            f"replace {scheme}:// with {scheme.replace('ws', 'http')}://, and use batch to publish faster"
        )
    if not is_valid:
        # A query may contain a secret.
        shown = re.sub(r"([?#]).+", r"\1...", text)
        raise ValueError(f'url must be an address such as http://127.0.0.1:6789, but is "{shown}"')
    return text.rstrip("/")


def _proxy_for(url: str, option: str | Omitted | None) -> str | None:
    proxy = _environment_proxy(url) if option is OMITTED else option
    if proxy is not None and not _is_http_address(proxy):
        source = "the proxy in the environment" if option is OMITTED else "proxy"
        raise ValueError(f"{source} must be an address such as http://proxy:3128; pass proxy=None to connect directly")
    return proxy


def _environment_proxy(text: str) -> str | None:
    url = urlsplit(text)
    # A proxy cannot reach this machine's loopback interface, and would only learn the credentials.
    if _is_loopback(url.hostname or ""):
        return None
    proxies = urllib.request.getproxies()
    proxy = proxies.get(url.scheme) or proxies.get("all")
    if not proxy or urllib.request.proxy_bypass(url.netloc) or _is_exempt(url, proxies.get("no", "")):
        return None
    return proxy if "://" in proxy else f"http://{proxy}"


def _is_exempt(url: SplitResult, no_proxy: str) -> bool:
    """Matches the entries that urllib ignores: `*` in a list, an IPv6 address without brackets, and a URL."""
    entries = {entry.strip().lower().rstrip("/") for entry in no_proxy.split(",")}
    urls = {f"{scheme}://{host}" for scheme in (url.scheme, "all") for host in (url.hostname, url.netloc.lower())}
    return not entries.isdisjoint({"*", url.hostname, *urls})


def _is_loopback(host: str) -> bool:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host.rstrip(".").rpartition(".")[2] == "localhost"
    return address.is_loopback or address.is_unspecified
