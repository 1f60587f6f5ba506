"""Checks the client under error trackers, which upload the variables of each frame, and under tracers."""

import asyncio
import base64
import hmac
import socket
import threading
import time
import traceback
from contextlib import contextmanager
from functools import partial
from socketserver import BaseRequestHandler, TCPServer

import aiohttp
import pytest
import urllib3
from lumesh_client import AsyncLumesh, Lumesh, LumeshError, sign_subscription_token, sign_token, verify_webhook

SECRET = "correct-horse"
LOGIN = {"user": "shop", "password": SECRET}
BASIC = base64.b64encode(f"shop:{SECRET}".encode()).decode()

both_classes = pytest.mark.parametrize("kind", [Lumesh, AsyncLumesh])


def publish(lumesh, **options):
    call = lumesh.publish("news", "hello", **options)
    return asyncio.run(call) if asyncio.iscoroutine(call) else call


def report_of(error):
    """Returns the text and the variables of an error and its causes, except for the variables of this file."""
    if error is None:
        return ""
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__) if frame.f_globals is not globals()]
    own = f"{error} {error!r} {error.args} {vars(error)} {[dict(frame.f_locals) for frame in frames]}"
    return own + "".join(map(report_of, {error.__cause__, error.__context__}))


def leaks_of(error, *others):
    return [secret for secret in (SECRET, BASIC, *others) if secret in report_of(error)]


@contextmanager
def closed_port():
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{unused.getsockname()[1]}"


@contextmanager
def responding(response):
    class Handler(BaseRequestHandler):
        def handle(self):
            self.request.recv(65536)
            self.request.sendall(response)

    with TCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


@contextmanager
def silent():
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"127.0.0.1:{server.getsockname()[1]}"


FAILURES = {
    "refused": closed_port,
    "silent": silent,
    "closed": partial(responding, b""),
    "not HTTP": partial(responding, b"-ERR unknown command\r\n\r\n"),
    "truncated": partial(responding, b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n"),
}


@both_classes
@pytest.mark.parametrize("failure", FAILURES)
@pytest.mark.parametrize("route", ["direct", "proxy", "tunnel"])
def test_a_network_error_has_no_credentials(kind, failure, route):
    with FAILURES[failure]() as address, pytest.raises(LumeshError) as raised:
        url = f"{'https' if route == 'tunnel' else 'http'}://{address}"
        proxy = None if route == "direct" else f"http://shop:{SECRET}@{address}"
        publish(kind(url, **LOGIN, proxy=proxy), timeout_seconds=0.1)
    assert leaks_of(raised.value) == []
    assert isinstance(raised.value.__cause__, urllib3.exceptions.HTTPError | aiohttp.ClientError | TimeoutError)


def test_an_interrupted_call_has_no_credentials(monkeypatch):
    # gunicorn raises SystemExit from a signal handler if a request takes too long.
    def interrupt(*_):
        raise SystemExit(1)

    monkeypatch.setattr(socket.socket, "connect", interrupt)
    with closed_port() as address, pytest.raises(SystemExit) as raised:
        publish(Lumesh(f"http://{address}", **LOGIN))
    assert leaks_of(raised.value) == []


def test_a_cancelled_call_has_no_credentials():
    with silent() as address, pytest.raises(TimeoutError) as raised:
        asyncio.run(asyncio.wait_for(AsyncLumesh(f"http://{address}", **LOGIN).publish("news", "hello"), 0.05))
    assert leaks_of(raised.value) == []


@both_classes
def test_the_error_that_the_application_is_handling_keeps_its_frames(kind):
    async def handle(lumesh):
        try:
            raise KeyError("order")
        except KeyError as own:
            with pytest.raises(LumeshError):
                await lumesh.publish("news", "hello", timeout_seconds=0.1)
            assert own.__traceback__ is not None

    with closed_port() as address:
        asyncio.run(handle(kind(f"http://{address}")))


@pytest.mark.parametrize(
    "call",
    [
        partial(Lumesh, **LOGIN, timeout_seconds=0),
        partial(AsyncLumesh, **LOGIN, proxy=f"socks5://shop:{SECRET}@proxy"),
        partial(Lumesh, f"http://shop:{SECRET}@node"),
        partial(Lumesh, f"http://shop:{SECRET}/@node"),
        partial(Lumesh, f"http://node?password={SECRET}"),
        partial(Lumesh, f"ws://shop:{SECRET}@node"),
        partial(sign_token, secret=SECRET, user=1001),
        partial(sign_subscription_token, secret=SECRET, user="1001", channel=""),
    ],
)
def test_an_invalid_argument_reveals_no_secret(call):
    with pytest.raises((ValueError, TypeError)) as raised:
        call()
    assert leaks_of(raised.value) == []


def test_a_refused_webhook_reveals_neither_the_key_nor_the_valid_signature():
    now = str(int(time.time()))
    headers = {"webhook-id": "1", "webhook-timestamp": now, "webhook-signature": "v1,wrong"}
    with pytest.raises(LumeshError, match="signature does not match") as raised:
        verify_webhook(secret=SECRET, body="{}", headers=headers)
    signature = base64.b64encode(hmac.digest(SECRET.encode(), f"1.{now}.{{}}".encode(), "sha256")).decode()
    assert leaks_of(raised.value, signature) == []


@pytest.mark.parametrize(
    ("kind", "owner", "method"),
    [(Lumesh, urllib3.HTTPConnectionPool, "urlopen"), (AsyncLumesh, aiohttp.ClientSession, "_request")],
)
def test_a_tracer_can_add_headers_to_one_request(lumesh_node, monkeypatch, kind, owner, method):
    original, inherited = getattr(owner, method), []

    def traced(*args, **kwargs):
        headers = kwargs.setdefault("headers", {})
        inherited.append(headers.get("baggage"))
        headers["baggage"] = "user=1001"
        return original(*args, **kwargs)

    monkeypatch.setattr(owner, method, traced)
    lumesh = kind(lumesh_node.url)
    publish(lumesh)
    publish(lumesh)
    assert inherited == [None, None]


@both_classes
@pytest.mark.parametrize(
    ("url", "advice"), [("ws://node:6789", "ws:// with http://"), (["http://a", "WSS://b"], "wss:// with https://")]
)
def test_a_websocket_address_is_refused_with_advice(kind, url, advice):
    with pytest.raises(ValueError, match=f"only the TypeScript client .* replace {advice}"):
        kind(url)
