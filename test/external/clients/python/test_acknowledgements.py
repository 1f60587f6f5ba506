"""Checks how a worker combines the acknowledgements of its jobs."""

import asyncio

from lumesh_client import AsyncLumesh, Lumesh, Message, WorkOptions, api
from lumesh_client._worker import Worker


async def nothing(_):
    pass


def run_jobs(url, monkeypatch, channel, *, jobs, concurrency, handler=nothing, before_ack=nothing):
    """Runs jobs whose data are their numbers. Returns the size of each acknowledgement, the errors and the pending jobs."""
    stop, acks, errors, call = asyncio.Event(), [], [], Worker._call

    async def observing_call(self, params, **limits):
        if isinstance(params, api.ConsumersAckParams):
            acks.append(len(params.leases))
            await before_ack(len(acks))
        return await call(self, params, **limits)

    async def handle(job):
        if job.json() == jobs:
            stop.set()
        await handler(job)

    monkeypatch.setattr(Worker, "_call", observing_call)
    Lumesh(url).batch([Message(channel, number + 1) for number in range(jobs)])
    options = WorkOptions(concurrency=concurrency, on_error=lambda error, job: errors.append((job.json(), error.code)))
    asyncio.run(AsyncLumesh(url).work(channel, "workers", handle, options, stop=stop))
    return acks, errors, Lumesh(url).call(api.ConsumersListParams(channel=channel)).consumers[0].pending


def test_jobs_that_finish_together_share_one_request(lumesh_node, monkeypatch):
    assert run_jobs(lumesh_node.url, monkeypatch, "jobs:together", jobs=250, concurrency=100) == ([100, 100, 50], [], 0)


def test_jobs_that_finish_during_a_request_share_the_next(lumesh_node, monkeypatch):
    monkeypatch.setattr("lumesh_client._acknowledger.MAX_WAIT_SECONDS", 600)
    sent, finished = asyncio.Event(), asyncio.Event()

    async def handler(job):
        if job.json() > 1:
            await sent.wait()
            await pass_iterations(20 * job.json())
        if job.json() == 10:
            finished.set()

    async def before_ack(_):
        sent.set()
        await finished.wait()
        await pass_iterations(20)

    hooks = {"handler": handler, "before_ack": before_ack}
    assert run_jobs(lumesh_node.url, monkeypatch, "jobs:later", jobs=10, concurrency=10, **hooks) == ([1, 9], [], 0)


async def pass_iterations(count):
    for _ in range(count):
        await asyncio.sleep(0)


def test_a_request_that_hangs_does_not_block_the_next(lumesh_node, monkeypatch):
    first, second = asyncio.Event(), asyncio.Event()

    async def handler(job):
        if job.json() == 2:
            await first.wait()

    async def before_ack(number):
        (first if number == 1 else second).set()
        await second.wait()

    hooks = {"handler": handler, "before_ack": before_ack}
    assert run_jobs(lumesh_node.url, monkeypatch, "jobs:hanging", jobs=2, concurrency=2, **hooks) == ([1, 1], [], 0)


def test_an_invalid_lease_fails_only_its_own_job(lumesh_node, monkeypatch):
    names = {"channel": "jobs:reset", "consumer": "workers"}

    async def before_ack(number):
        if number == 1:
            Lumesh(lumesh_node.url).call(api.ConsumersResetParams(**names, position="oldest"))
            Lumesh(lumesh_node.url).call(api.ConsumersPullParams(**names, max=2))

    outcome = run_jobs(lumesh_node.url, monkeypatch, "jobs:reset", jobs=3, concurrency=3, before_ack=before_ack)
    assert outcome == ([3, 1, 1, 1], [(3, "invalid_argument")], 0)
