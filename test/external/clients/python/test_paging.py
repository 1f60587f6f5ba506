"""Counts the requests with which the client reads a long history."""

import asyncio
from unittest.mock import patch

from lumesh_client import AsyncLumesh, Lumesh, Message


def test_messages_reads_1000_messages_with_each_request(lumesh_node):
    lumesh, async_lumesh, values = Lumesh(lumesh_node.url), AsyncLumesh(lumesh_node.url), list(range(1000))
    lumesh.batch([Message("log:long", value) for value in values])

    async def read_async():
        return [message.json() async for message in async_lumesh.messages("log:long")]

    with patch.object(lumesh, "call", wraps=lumesh.call) as call:
        assert [message.json() for message in lumesh.messages("log:long")] == values
    with patch.object(async_lumesh, "call", wraps=async_lumesh.call) as async_call:
        assert asyncio.run(read_async()) == values
    assert (call.call_count, async_call.call_count) == (1, 1)
