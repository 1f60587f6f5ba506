"""A worker that resizes images. Start as many as you like; each job goes to one of them at a time."""

import argparse
import os
import signal
import threading

from lumesh_client import Job, Lumesh, WorkOptions

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--api", default="http://127.0.0.1:6789", help="address of any lumesh node")
parser.add_argument("--lease", type=float, default=30, help="seconds until another worker takes over after a crash")
parser.add_argument("--crash", action="store_true", help="exit in the middle of the first job")
arguments = parser.parse_args()


def resize(job: Job) -> None:
    """Does the work. A job can be delivered twice, so repeating it must be harmless."""
    image = job.json()["image"]
    if arguments.crash:
        print(f"crashing during {image}", flush=True)
        os._exit(1)
    if not image.endswith(".png"):
        raise ValueError(f"{image} is not an image")
    print(f"attempt {job.attempts} resized {image}", flush=True)


def report(error: Exception, job: Job | None) -> None:
    print(f"attempt {job.attempts} failed: {error}" if job else f"retrying: {error}", flush=True)


# After a signal, the worker finishes its running job and exits.
stop = threading.Event()
for number in (signal.SIGTERM, signal.SIGINT):
    signal.signal(number, lambda *_: stop.set())

options = WorkOptions(lease_seconds=arguments.lease, retry_delay_seconds=lambda attempts: attempts / 10, on_error=report)
Lumesh(arguments.api).work("jobs", "resizers", resize, options, stop=stop)
