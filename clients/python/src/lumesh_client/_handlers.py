"""Runs a job's handler in a task or a thread.

A handler's exception is returned as a value. asyncio gives `StopIteration`, `CancelledError` and `SystemExit` special
meanings, so raising them in a future would hang or end the worker.
"""

import asyncio
import inspect
import queue
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Protocol

from ._job import Job

Handler = Callable[[Job], object]
Outcome = asyncio.Future[BaseException | None]


class Runner(Protocol):
    def start(self, job: Job) -> Outcome: ...

    def interrupt(self, outcome: Outcome) -> None: ...


def _check_handler(handler: Handler) -> Handler:
    if not callable(handler):
        raise TypeError("the third argument of work must be a function")
    return handler


def _check_result(result: object) -> None:
    if inspect.isawaitable(result):
        raise TypeError("handler returned an awaitable, which was not run; use AsyncLumesh.work")
    _check_not_generator(result)


def _check_not_generator(result: object) -> None:
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise TypeError("handler returned a generator, which was not run; remove its yield")


class TaskRunner:
    def __init__(self, handler: Handler) -> None:
        self._handler = _check_handler(handler)

    def start(self, job: Job) -> Outcome:
        return asyncio.create_task(self._run(job))

    def interrupt(self, outcome: Outcome) -> None:
        outcome.cancel()

    async def _run(self, job: Job) -> BaseException | None:
        try:
            result = self._handler(job)
            _check_not_generator(await result if inspect.isawaitable(result) else result)
        except BaseException as error:
            return error
        return None


class ThreadRunner:
    """Unlike `ThreadPoolExecutor`, this uses daemon threads, so a handler that hangs cannot prevent the exit."""

    def __init__(self, handler: Handler) -> None:
        if inspect.iscoroutinefunction(handler):
            raise TypeError("handler is an async function; use AsyncLumesh.work for it")
        self._handler = _check_handler(handler)
        self._jobs: queue.SimpleQueue[tuple[Job, Outcome] | None] = queue.SimpleQueue()
        self._threads = 0
        self._busy = 0

    def start(self, job: Job) -> Outcome:
        if self._busy == self._threads:
            threading.Thread(target=self._serve, name=f"lumesh-worker_{self._threads}", daemon=True).start()
            self._threads += 1
        self._busy += 1
        outcome: Outcome = asyncio.get_running_loop().create_future()
        self._jobs.put((job, outcome))
        return outcome

    def interrupt(self, outcome: Outcome) -> None:
        """A thread cannot be interrupted. Its handler can check `job.lease_lost`."""

    def close(self) -> None:
        for _ in range(self._threads):
            self._jobs.put(None)

    def _serve(self) -> None:
        while item := self._jobs.get():
            job, outcome = item
            error = self._run(job)
            # The loop is closed if the worker has ended without waiting for this handler.
            with suppress(RuntimeError):
                outcome.get_loop().call_soon_threadsafe(self._finish, outcome, error)

    def _run(self, job: Job) -> BaseException | None:
        try:
            _check_result(self._handler(job))
        except BaseException as error:
            return error
        return None

    def _finish(self, outcome: Outcome, error: BaseException | None) -> None:
        self._busy -= 1
        outcome.set_result(error)
