"""Publishes with the Python client, and prints the rate and the CPU time. Arguments: sync or async, URL and seconds."""

import asyncio
import sys
import time

from lumesh_client import AsyncLumesh, Lumesh

is_async, url, seconds = sys.argv[1] == "async", sys.argv[2], float(sys.argv[3])
lumesh = (AsyncLumesh if is_async else Lumesh)(url)


async def publisher(end):
    count = 0
    while time.monotonic() < end:
        call = lumesh.publish("news", {"text": "x" * 64})
        if is_async:
            await call
        count += 1
    return count


async def measure():
    start, cpu = time.monotonic(), time.process_time()
    count = sum(await asyncio.gather(*(publisher(start + seconds) for _ in range(64 if is_async else 1))))
    return [count / (time.monotonic() - start), (time.process_time() - cpu) * 1e6 / count]


async def main():
    # The first measurement is the warm-up.
    await measure()
    print(await measure())


asyncio.run(main())
