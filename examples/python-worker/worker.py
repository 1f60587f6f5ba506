"""A worker that resizes images. Start as many as you like; each job goes to one of them at a time."""

import argparse
import json
import os
import time
import urllib.error
import urllib.request

WAIT_SECONDS = 20

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--api", default="http://127.0.0.1:6789", help="address of any lumesh node")
parser.add_argument("--lease", type=float, default=30, help="seconds that one job may take")
parser.add_argument("--crash", action="store_true", help="exit in the middle of the first job")
options = parser.parse_args()


def call(name, **fields):
    """Calls the consumer API, and retries while the node or the channel is unavailable."""
    body = json.dumps({"channel": "jobs", "consumer": "resizers", **fields}).encode()
    request = urllib.request.Request(f"{options.api}/v1/consumers/{name}", body, {"content-type": "application/json"})
    while True:
        try:
            with urllib.request.urlopen(request, timeout=WAIT_SECONDS + 30) as response:
                return json.load(response)["r"]
        except urllib.error.HTTPError as error:
            if error.code not in (429, 503):
                raise RuntimeError(f"{name} failed: {error.read().decode()}") from None
            print(f"{name} failed, retrying: {error.read().decode()}", flush=True)
        except OSError as error:
            print(f"{name} failed, retrying: {error}", flush=True)
        time.sleep(1)


def resize(image):
    """Does the work. A job can be delivered twice, so repeating it must be harmless."""
    if options.crash:
        print(f"crashing during {image}", flush=True)
        os._exit(1)
    if not image.endswith(".png"):
        raise ValueError(f"{image} is not an image")


while True:
    pulled = call("pull", max=1, waitSeconds=WAIT_SECONDS, leaseSeconds=options.lease)
    if pulled["gap"]:
        print("some jobs expired before any worker finished them", flush=True)
    for message in pulled["messages"]:
        try:
            image = json.loads(message["d"])["image"]
            resize(image)
        except Exception as error:
            print(f"attempt {message['attempts']} failed: {error}", flush=True)
            call("release", positions=[message["position"]])
        else:
            call("ack", positions=[message["position"]])
            print(f"attempt {message['attempts']} resized {image}", flush=True)
