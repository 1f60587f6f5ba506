"""Checks that one client can be shared by processes and event loops, and how it uses proxies."""

import asyncio
import base64
import gc
import multiprocessing
import os
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from lumesh_client import AsyncLumesh, Lumesh, LumeshError

both_classes = pytest.mark.parametrize("kind", [Lumesh, AsyncLumesh])


def result_of(call, run=asyncio.run):
    return run(call) if asyncio.iscoroutine(call) else call


@both_classes
def test_forked_processes_get_their_own_responses(lumesh_node, kind):
    lumesh, loop = kind(lumesh_node.url), asyncio.new_event_loop()
    for name in "abcd":
        result_of(lumesh.map.set(f"map:{name}", "owner", name), loop.run_until_complete)

    def read(name, run):
        for _ in range(25):
            assert result_of(lumesh.map.get(f"map:{name}"), run).entries[0].data == name
        gc.collect()

    children = [multiprocessing.get_context("fork").Process(target=read, args=(name, asyncio.run)) for name in "abc"]
    for child in children:
        child.start()
    read("d", loop.run_until_complete)
    for child in children:
        child.join()
    assert [child.exitcode for child in children] == [0, 0, 0]
    read("d", loop.run_until_complete)
    loop.close()


def run_without_shutdown(call):
    loop = asyncio.new_event_loop()
    result = loop.run_until_complete(call)
    loop.close()
    return result


@pytest.mark.parametrize("run", [asyncio.run, run_without_shutdown])
def test_a_new_event_loop_for_each_call_leaks_no_connections(lumesh_node, run, caplog):
    lumesh, channel = AsyncLumesh(lumesh_node.url), f"log:{run.__name__}"
    descriptors = len(os.listdir("/dev/fd"))
    for number in range(1, 11):
        assert run(lumesh.publish(channel, number, idempotency_key=None)).position.endswith(f":{number}")
    gc.collect()
    assert len(os.listdir("/dev/fd")) <= descriptors + 1
    assert caplog.messages == []


@pytest.fixture
def proxy(monkeypatch):
    """A forward proxy in HTTP_PROXY that records requests and refuses them."""
    requests = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["content-length"]))
            self.do_CONNECT()

        def do_CONNECT(self):
            requests.append((self.path, self.headers["proxy-authorization"]))
            self.send_error(403)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        monkeypatch.setenv("HTTP_PROXY", f"http://me:p%40ss@127.0.0.1:{server.server_port}")
        yield requests
        server.shutdown()


@both_classes
def test_loopback_calls_use_only_an_explicit_proxy(lumesh_node, proxy, kind):
    for url in (lumesh_node.url, lumesh_node.url.replace("127.0.0.1", "localhost")):
        result_of(kind(url).publish("news", "direct"))
    assert proxy == []
    with pytest.raises(LumeshError, match="403"):
        result_of(kind(lumesh_node.url, proxy=os.environ["HTTP_PROXY"]).publish("news", "proxied"))
    assert proxy == [(f"{lumesh_node.url}/v2/publish", "Basic bWU6cEBzcw==")]


@both_classes
def test_a_tunnel_is_opened_with_the_credentials_of_the_proxy(proxy, kind):
    lumesh = kind("https://node.invalid", proxy=os.environ["HTTP_PROXY"])
    with pytest.raises(LumeshError, match="403"):
        result_of(lumesh.publish("news", "proxied", idempotency_key=None))
    assert proxy[0] == ("node.invalid:443", "Basic bWU6cEBzcw==")


@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.parametrize(
    ("kind", "credentials", "sent"),
    [
        (Lumesh, "me:p%C3%A4ss", "me:päss".encode()),
        (Lumesh, "me%3Apass", b"me:pass"),
        (Lumesh, "token", b"token"),
        (AsyncLumesh, "me:p%C3%A4ss", "me:päss".encode("latin-1")),
        (AsyncLumesh, "me:5€", "me:5€".encode()),
        (AsyncLumesh, "me:50%E4", b"me:50%E4"),
        (AsyncLumesh, "token", b"token:"),
    ],
)
def test_each_class_keeps_its_encoding_of_proxy_credentials(proxy, scheme, kind, credentials, sent):
    lumesh = kind(f"{scheme}://node.invalid", proxy=os.environ["HTTP_PROXY"].replace("me:p%40ss", credentials))
    with pytest.raises(LumeshError, match="403"):
        result_of(lumesh.publish("news", "proxied", idempotency_key=None))
    assert base64.b64decode(proxy[0][1].removeprefix("Basic ")) == sent


def test_other_addresses_follow_the_environment(proxy, monkeypatch):
    def proxy_for(url, **options):
        return Lumesh(url, **options)._cluster.endpoints[0].proxy

    monkeypatch.setenv("NO_PROXY", "direct.invalid")
    assert proxy_for("http://node.invalid") == os.environ["HTTP_PROXY"].replace("me:p%40ss@", "")
    assert proxy_for("http://node.invalid", proxy=None) is None
    assert proxy_for("http://a.direct.invalid:6789") is None
    for entry in ("*", " * ", "http://node.invalid", "all://node.invalid:6789"):
        monkeypatch.setenv("NO_PROXY", f"localhost,{entry}")
        assert proxy_for("http://node.invalid:6789") is None
    monkeypatch.setenv("NO_PROXY", "2001:db8::1,https://node.invalid")
    assert proxy_for("http://[2001:db8::1]:6789") is None
    assert proxy_for("http://node.invalid") == os.environ["HTTP_PROXY"].replace("me:p%40ss@", "")


@both_classes
def test_infinite_timeouts_are_accepted(lumesh_node, kind):
    lumesh = kind(lumesh_node.url, timeout_seconds=float("inf"), attempt_timeout_seconds=float("inf"))
    assert result_of(lumesh.publish("unlimited", "x")).failed == 0
