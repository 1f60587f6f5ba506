"""Lets a Trio program make calls. aiohttp needs asyncio, so the calls run in an event loop in a background thread."""

import asyncio
import atexit
import contextlib
import sys
import threading
from collections.abc import Callable, Coroutine
from typing import Any

from ._process import ProcessId, current_process

_loops: dict[ProcessId, asyncio.AbstractEventLoop] = {}


def is_in_trio() -> bool:
    if (trio := sys.modules.get("trio")) is None:
        return False
    try:
        trio.lowlevel.current_task()
    except RuntimeError:
        return False
    # trio-asyncio runs asyncio's tasks inside a task of Trio.
    with contextlib.suppress(RuntimeError):
        return asyncio.current_task() is None
    return True


async def run_in_asyncio[T](call: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Waits for `call` in a Trio task. Cancelling the task cancels the call."""
    trio = sys.modules["trio"]
    token, finished = trio.lowlevel.current_trio_token(), trio.Event()

    def notify(_: object) -> None:
        with contextlib.suppress(trio.RunFinishedError):
            token.run_sync_soon(finished.set)

    await trio.lowlevel.checkpoint_if_cancelled()
    future = asyncio.run_coroutine_threadsafe(call(), _background_loop())
    future.add_done_callback(notify)
    try:
        await finished.wait()
    finally:
        future.cancel()
    return future.result()


def _background_loop() -> asyncio.AbstractEventLoop:
    process = current_process()
    if process in _loops:
        return _loops[process]
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, name="lumesh-client", daemon=True)
    thread.start()

    # The exit handler that closes connections runs after this one, and needs a stopped loop.
    @atexit.register
    def stop() -> None:
        if process == current_process():
            loop.call_soon_threadsafe(loop.stop)
            thread.join()

    return _loops.setdefault(process, loop)
