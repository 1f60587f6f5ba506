"""Removes frames that hold credentials from tracebacks, because error trackers upload the variables of every frame."""

import functools
import sys
from collections.abc import Awaitable, Callable


def hides_frames[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """Ends the traceback of every exception at the call of `function`.

    That includes exceptions that interrupt the function, such as a cancellation or the time limit of a task queue.
    """

    @functools.wraps(function)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        callers_error = sys.exception()
        try:
            return function(*args, **kwargs)
        except BaseException as error:
            del args, kwargs
            _drop_frames(error, callers_error)
            raise

    return call


def hides_async_frames[**P, T](function: Callable[P, Awaitable[T]]) -> Callable[P, Awaitable[T]]:
    """Works like `hides_frames`, for a coroutine function."""

    @functools.wraps(function)
    async def call(*args: P.args, **kwargs: P.kwargs) -> T:
        callers_error = sys.exception()
        try:
            return await function(*args, **kwargs)
        except BaseException as error:
            del args, kwargs
            _drop_frames(error, callers_error)
            raise

    return call


def _drop_frames(error: BaseException, callers_error: BaseException | None) -> None:
    """Clears the tracebacks of an error and its causes, up to the exception that the caller was already handling."""
    pending: list[BaseException | None] = [error]
    seen = {id(callers_error)}
    while pending:
        current = pending.pop()
        if current is not None and id(current) not in seen:
            seen.add(id(current))
            current.__traceback__ = None
            pending += [current.__cause__, current.__context__]
