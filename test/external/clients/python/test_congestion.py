"""Runs a backlog of calls on a virtual clock."""

import asyncio
from types import SimpleNamespace

import pytest
from lumesh_client import AsyncLumesh, LumeshError, _async_http, _transport
from lumesh_client._congestion import Congestion
from lumesh_client._http import Response

CONFIRMED = Response(200, None, b'{"delivered":0,"failed":0,"unconfirmed":[],"position":null,"duplicate":false}')
OVERLOADED = Response(429, "60", b'{"error":{"code":"overloaded","message":"","retry":true,"retryAfterSeconds":60}}')


@pytest.fixture
def run_backlog(monkeypatch):
    """Returns a function that answers all requests in flight once per round, and returns their numbers."""
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now)
    in_flight = []

    async def send(_pool, _request):
        in_flight.append(asyncio.Future())
        return await in_flight[-1]

    async def run(count, rounds):
        sizes = []
        async with AsyncLumesh(max_in_flight=64) as lumesh:
            calls = asyncio.gather(*(lumesh.publish("news", "x") for _ in range(count)), return_exceptions=True)
            for seconds, response in rounds:
                # A slot passes from one call to the next in a few iterations of the event loop.
                for _ in range(10 * count):
                    await asyncio.sleep(0)
                sizes.append(len(in_flight))
                clock.now += seconds
                while in_flight:
                    in_flight.pop().set_result(response)
            await calls
        return sizes

    monkeypatch.setattr(_transport, "time", clock)
    monkeypatch.setattr(_async_http.AsyncPool, "send", send)
    return lambda count, rounds: asyncio.run(run(count, rounds))


def test_slow_refusals_halve_the_requests_in_flight(run_backlog):
    rounds = [(0.1, OVERLOADED)] + 3 * [(1, OVERLOADED)] + 3 * [(0.1, CONFIRMED)]
    assert run_backlog(288, rounds) == [64, 64, 32, 16, 16, 32, 64]


def test_a_waiting_call_is_not_sent_if_its_response_would_be_late(run_backlog):
    sizes = run_backlog(320, [(1, OVERLOADED)] + 4 * [(7, CONFIRMED)])
    assert all(sizes[:4])
    assert sizes[4] == 0


def test_fast_calls_are_sent_after_waiting_behind_slow_ones(run_backlog):
    assert run_backlog(256, 3 * [(8, CONFIRMED)] + [(1, CONFIRMED)]) == 4 * [64]


def test_only_repeated_timeouts_reduce_the_limit():
    timeout = LumeshError("timeout", "", retry=True)
    timeout.__cause__ = TimeoutError()
    congestion = Congestion(64)
    for sent_at, freed_slots in [(0, 1), (1, 1), (10, 0)]:
        congestion.record(sent_at, sent_at + 10, timeout)
        assert congestion.release() == freed_slots


def test_a_backlog_of_25_seconds_completes(run_backlog):
    assert run_backlog(320, 5 * [(5, CONFIRMED)]) == 5 * [64]
