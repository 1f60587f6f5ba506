"""Pulls jobs from a consumer, keeps their leases while they run, and acknowledges or releases them."""

import asyncio
import base64
import json
import logging
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from typing import Any, Literal

from . import api
from ._async_http import AsyncPools
from ._codec import Params, ResultT
from ._error import LumeshError
from ._transport import Attempts, Call, Cluster, check_duration

MAX_CONCURRENCY = 1000
PULL_WAIT_SECONDS = 2
"""A stopping worker waits for its last pull, so pulls are short. Cancelling a pull instead could lose a response that
is on its way, and its jobs would then wait for their leases to end."""
EXTENSIONS_PER_LEASE = 3
"""Leases are extended this often per lease, so that one failed attempt does not lose them."""

log = logging.getLogger("lumesh")


@dataclass(kw_only=True)
class Job:
    data: str | None
    """The payload, unless it is binary."""
    base64: str | None
    position: str
    attempts: int
    """1 on the first delivery."""
    lease: str
    dead_letter: api.DeadLetter | None
    lease_lost: bool = False
    """Becomes true if the lease is lost, after which another worker may run the same job."""

    def bytes(self) -> bytes:
        """Returns the payload as bytes, whether it was published as text or as binary data."""
        return (self.data or "").encode() if self.base64 is None else base64.b64decode(self.base64)

    def json(self) -> Any:
        """Parses the payload as JSON."""
        return json.loads(self.bytes())


def _default_retry_delay(attempts: int) -> float:
    return min(2.0 ** min(attempts - 1, 16), 300)


@dataclass(frozen=True, kw_only=True)
class WorkOptions:
    concurrency: int = 1
    """The number of jobs that run at the same time, up to 1,000."""
    lease_seconds: float = 30
    """How long a job waits for another worker if this one crashes. Jobs can run for longer."""
    retry_delay_seconds: Callable[[int], float] = _default_retry_delay
    """Takes the number of attempts, and returns the delay before a failed job runs again."""
    start: Literal["oldest", "new"] | None = None
    max_attempts: int | None = None
    dead_letter_channel: str | None = None
    on_error: Callable[[Exception, Job | None], object] | None = None
    """Receives the errors after which the worker continues. By default, they go to the logger `lumesh`."""
    on_gap: Callable[[], object] | None = None
    """Called when retention has removed jobs that no worker finished. By default, the worker logs an error."""

    def __post_init__(self) -> None:
        check_duration("lease_seconds", self.lease_seconds)
        if not isinstance(self.concurrency, int) or not 1 <= self.concurrency <= MAX_CONCURRENCY:
            raise ValueError(f"concurrency must be an integer from 1 to {MAX_CONCURRENCY}, but is {self.concurrency}")


@dataclass(frozen=True)
class Consumer:
    cluster: Cluster
    pools: AsyncPools
    channel: str
    name: str


class Worker:
    def __init__(
        self,
        consumer: Consumer,
        handler: Callable[[Job], Awaitable[object]],
        options: WorkOptions,
        stop: asyncio.Event | threading.Event | None,
    ) -> None:
        self._consumer = consumer
        self._names: dict[str, Any] = {"channel": consumer.channel, "consumer": consumer.name}
        self._handler = handler
        self._options = options
        self._leased: dict[str, Job] = {}
        """The jobs whose leases are being extended, by lease."""
        self._running: set[asyncio.Task[None]] = set()
        """The jobs that occupy a slot, which they do until their outcome is stored."""
        self._stop = stop
        self._is_ending = False
        self._fatal: Exception | None = None
        self._is_in_gap = False

    async def run(self) -> None:
        """Runs until it is stopped or the task is cancelled. A second cancellation abandons the jobs."""
        work = asyncio.create_task(self._work())
        try:
            await asyncio.shield(work)
        except asyncio.CancelledError:
            self._is_ending = True
            await work
            raise
        if self._fatal is not None:
            raise self._fatal

    def _is_stopping(self) -> bool:
        return self._is_ending or (self._stop is not None and self._stop.is_set())

    async def _work(self) -> None:
        extending = asyncio.create_task(self._stop_on_error(self._extend_leases()))
        try:
            await self._stop_on_error(self._pull_jobs())
            if self._running:
                await asyncio.wait(self._running)
        finally:
            for task in (extending, *self._running):
                task.cancel()

    async def _pull_jobs(self) -> None:
        failures = 0
        while not self._is_stopping():
            if len(self._running) == self._options.concurrency:
                await asyncio.wait(self._running, return_when=asyncio.FIRST_COMPLETED)
                continue
            try:
                pulled = await self._pull()
                failures = 0
            except LumeshError as error:
                if not error.retry:
                    raise
                failures += 1
                # An outage is reported once, not for each attempt.
                if failures == 1:
                    self._report(error)
                await asyncio.sleep(self._consumer.cluster.retry_delay(error, failures))
                continue
            if self._is_stopping():
                return await self._give_back([message.lease for message in pulled.messages])
            self._start(pulled)
            self._note_gap(pulled.gap)

    async def _pull(self) -> api.ConsumersPullResult:
        params = api.ConsumersPullParams(
            **self._names,
            max=self._options.concurrency - len(self._running),
            wait_seconds=PULL_WAIT_SECONDS,
            lease_seconds=self._options.lease_seconds,
            start=self._options.start,
            max_attempts=self._options.max_attempts,
            dead_letter_channel=self._options.dead_letter_channel,
        )
        return await self._call(params, max_attempts=1)

    def _note_gap(self, is_in_gap: bool) -> None:
        """Reports a gap once. Pulls repeat the notice until a later message is acknowledged."""
        is_new, self._is_in_gap = is_in_gap and not self._is_in_gap, is_in_gap
        if is_new and self._options.on_gap:
            self._options.on_gap()
        elif is_new:
            log.error("jobs on %s expired unprocessed; raise size or ttlSeconds in history", self._consumer.channel)

    def _start(self, pulled: api.ConsumersPullResult) -> None:
        for message in pulled.messages:
            job = self._leased[message.lease] = Job(
                data=message.data,
                base64=message.base64,
                position=message.position,
                attempts=message.attempts,
                lease=message.lease,
                dead_letter=message.dead_letter,
            )
            task = asyncio.create_task(self._stop_on_error(self._process(job)))
            self._running.add(task)
            task.add_done_callback(self._running.discard)

    async def _process(self, job: Job) -> None:
        try:
            try:
                await self._handler(job)
            finally:
                self._leased.pop(job.lease, None)
        except Exception as error:
            delay = self._options.retry_delay_seconds(job.attempts)
            await self._store(api.ConsumersReleaseParams(**self._names, leases=[job.lease], delay_seconds=delay), job)
            self._report(error, job)
        else:
            await self._store(api.ConsumersAckParams(**self._names, leases=[job.lease]), job)

    async def _give_back(self, leases: list[str]) -> None:
        if leases:
            await self._store(api.ConsumersReleaseParams(**self._names, leases=leases, count_attempt=False))

    async def _store(self, params: Params[Any], job: Job | None = None) -> None:
        """Stores an outcome. If that fails, the job is delivered again when its lease ends."""
        try:
            await self._call(params)
        except LumeshError as error:
            self._report(error, job)

    async def _extend_leases(self) -> None:
        seconds = self._options.lease_seconds
        interval = seconds / EXTENSIONS_PER_LEASE
        while True:
            due = time.monotonic() + interval
            if self._leased:
                params = api.ConsumersExtendParams(**self._names, leases=list(self._leased), lease_seconds=seconds)
                try:
                    extended = await self._call(params, timeout_seconds=seconds, attempt_timeout_seconds=interval)
                except LumeshError as error:
                    self._report(error)
                else:
                    for lease in extended.refused:
                        self._lose_lease(lease)
            await asyncio.sleep(due - time.monotonic())

    def _lose_lease(self, lease: str) -> None:
        # The job may have finished while the extension was in flight.
        if job := self._leased.pop(lease, None):
            job.lease_lost = True
            message = "the lease ended before it was extended, so the job may run twice; raise lease_seconds"
            self._report(LumeshError("lease_lost", message), job)

    async def _call(self, params: Params[ResultT], **limits: Any) -> ResultT:
        # The concurrency limits a worker's requests, and an extension must not wait behind the handlers' publishes.
        attempts = Attempts(self._consumer.cluster, Call(params), needs_slot=False, **limits)
        return await attempts.run_async(self._consumer.pools)

    def _report(self, error: Exception, job: Job | None = None) -> None:
        if self._options.on_error:
            self._options.on_error(error, job)
        else:
            subject = f"attempt {job.attempts} of job {job.position}" if job else "a call of the worker"
            # The traceback of a failed call shows only this package and aiohttp.
            traceback = None if job is None else error
            log.error("%s on %s failed: %s", subject, self._consumer.channel, error, exc_info=traceback)

    async def _stop_on_error(self, task: Coroutine[Any, Any, None]) -> None:
        try:
            await task
        except Exception as error:
            self._fatal = self._fatal or error
            self._is_ending = True
