"""Finds the parameters of the next page of a list or a history."""

import dataclasses
from typing import Any

from . import api
from ._codec import Params
from ._error import LumeshError

HISTORY_PAGE = 1000
"""The number of messages that `messages` requests at once. A node also limits the bytes of a response."""


def check_paged[ResultT](params: Params[ResultT]) -> Params[ResultT]:
    # A trace has a cursor for as long as it runs, so an iterator would poll it without a pause.
    if not hasattr(params, "cursor") or isinstance(params, api.TracesReadParams):
        raise TypeError(f"{params._method} does not return a list in pages; use call")
    return params


def next_page(params: Any, page: Any) -> Any:
    return None if page.next_cursor is None else dataclasses.replace(params, cursor=page.next_cursor)


def first_history_page(channel: str, since: str, with_times: bool | None) -> api.HistoryParams:
    return api.HistoryParams(channel=channel, since=since, limit=HISTORY_PAGE, with_times=with_times)


def next_history_page(params: api.HistoryParams, page: api.HistoryResult) -> api.HistoryParams | None:
    if not page.recovered:
        message = f'{params.channel} does not have all messages after "{params.since}" ({page.reason})'
        raise LumeshError("not_recovered", f'{message}; since="-1000" reads the last 1000', field="since")
    last = page.messages[-1].position if page.messages else page.position
    return None if last == page.position else dataclasses.replace(params, since=last)
