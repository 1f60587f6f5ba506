"""Runs a backlog of calls on a virtual clock."""

import asyncio
from types import SimpleNamespace

import pytest
from lumesh_client import AsyncLumesh, LumeshError, _async_http, _transport
from lumesh_client._congestion import Congestion
from lumesh_client._http import Response

CONFIRMED = Response(200, None, b'{"delivered":0,"failed":0,"unconfirmed":[],"position":null,"duplicate":false}')
ERROR = b'{"error":{"code":"overloaded","message":"","retry":true,"retryAfterSeconds":60%s}}'
OVERLOADED = Response(429, "60", ERROR % b',"executed":false')
WRITE_TIMEOUT = Response(429, "60", ERROR % b"")
REFUSAL = LumeshError("overloaded", "", retry=True, executed=False)
TIMEOUT = LumeshError("timeout", "", retry=True)
TIMEOUT.__cause__ = TimeoutError()


def with_calls_in_flight(count):
    congestion = Congestion(64)
    for _ in range(count):
        congestion.acquired()
    return congestion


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
            # A call that is still waiting would never end on the virtual clock.
            calls.cancel()
            await asyncio.gather(calls, return_exceptions=True)
        return sizes

    monkeypatch.setattr(_transport, "time", clock)
    monkeypatch.setattr(_async_http.AsyncPool, "send", send)
    return lambda count, rounds: asyncio.run(run(count, rounds))


def test_slow_refusals_halve_the_requests_in_flight(run_backlog):
    rounds = [(0.1, OVERLOADED)] + 3 * [(1, OVERLOADED)] + 3 * [(0.1, CONFIRMED)]
    assert run_backlog(2 * 288, 2 * rounds) == 2 * [64, 64, 32, 16, 16, 32, 64]


def test_a_waiting_call_is_not_sent_if_its_response_would_be_late(run_backlog):
    sizes = run_backlog(320, [(1, OVERLOADED)] + 4 * [(7, CONFIRMED)])
    assert all(sizes[:4])
    assert sizes[4] == 0


def test_fast_calls_are_sent_after_waiting_behind_slow_ones(run_backlog):
    assert run_backlog(256, 3 * [(8, CONFIRMED)] + [(1, CONFIRMED)]) == 4 * [64]


def test_only_repeated_timeouts_reduce_the_limit():
    congestion = with_calls_in_flight(64)
    for sent_at, freed_slots in [(0, 1), (1, 1), (10, 0)]:
        congestion.record(sent_at, sent_at + 10, TIMEOUT)
        assert congestion.release() == freed_slots


def test_a_backlog_of_25_seconds_completes(run_backlog):
    assert run_backlog(320, 5 * [(5, CONFIRMED)]) == 5 * [64]


def test_writes_that_time_out_on_a_slow_disk_keep_the_limit(run_backlog):
    assert run_backlog(192, 3 * [(2, WRITE_TIMEOUT)]) == 3 * [64]


@pytest.mark.parametrize("error", [REFUSAL, TIMEOUT])
def test_a_slow_channel_keeps_the_limit_while_other_calls_are_fast(error):
    congestion = with_calls_in_flight(64)
    for sent_at in (0, 4, 8):
        congestion.record(sent_at + 1, sent_at + 1.1)
        congestion.record(sent_at, sent_at + 4, error)
        assert congestion.release() == 1


@pytest.mark.parametrize("error", [REFUSAL, TIMEOUT])
def test_a_few_slow_calls_keep_the_limit(error):
    congestion = with_calls_in_flight(32)
    for sent_at in (0, 4, 8):
        congestion.record(sent_at, sent_at + 4, error)
        assert congestion.release() == 1
        congestion.acquired()
