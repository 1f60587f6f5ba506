"""Checks the synchronous client with connections that lead nowhere. dead-addresses.test.ts has the common cases."""

import socket
import time
from urllib.parse import urlsplit

from lumesh_client import Lumesh


def test_a_host_name_works_if_its_first_address_drops_packets(lumesh_node, monkeypatch):
    # Linux drops the packets of new connections while a listener's accept queue is full.
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full, socket.create_connection(full.getsockname()):
        addresses = [full.getsockname(), ("127.0.0.1", urlsplit(lumesh_node.url).port)]
        records = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", address) for address in addresses]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_: records)
        assert Lumesh(lumesh_node.url).publish("news", "hello", idempotency_key=None).failed == 0


def test_a_connection_is_reused_unless_it_has_been_idle(lumesh_node, monkeypatch):
    lookups, resolve, now = [], socket.getaddrinfo, time.time()
    monkeypatch.setattr(socket, "getaddrinfo", lambda *query: lookups.append(query) or resolve(*query))
    monkeypatch.setattr(time, "time", lambda: now)
    lumesh = Lumesh(lumesh_node.url)
    for idle_seconds, connections in [(0, 1), (3, 1), (3, 1), (60, 2)]:
        now += idle_seconds
        lumesh.publish("news", "hello")
        assert len(lookups) == connections
