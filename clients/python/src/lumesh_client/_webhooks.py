"""Verifies the Standard Webhooks signature of presence, occupancy and consumer webhooks."""

import base64
import hmac
import json
import re
import time
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Literal, Protocol

from . import api
from ._codec import decode
from ._error import LumeshError
from ._payload import Payload
from ._tracebacks import hides_frames


@dataclass(frozen=True, kw_only=True)
class PresenceEvent:
    event: Literal["join", "update", "leave"]
    channel: str
    id: str
    """Identifies the event within its channel, also if it is sent again."""
    client: str
    user: str
    info: Any = None
    clients: int
    users: int


@dataclass(frozen=True, kw_only=True)
class OccupancyEvent:
    event: Literal["occupied", "vacated"]
    channel: str
    id: str


@dataclass(frozen=True, kw_only=True)
class JobEvent(Payload):
    """A job of a webhook consumer."""

    event: Literal["message"]
    channel: str
    id: str
    """Stays the same across attempts."""
    consumer: str
    position: str
    attempts: int
    data: str | None = None
    as_string: bool | None = None
    base64: str | None = None
    dead_letter: api.DeadLetter | None = None
    sender: api.Sender | None = None
    source: api.Source | None = None
    retry_of: api.DeadLetter | None = None


@dataclass(frozen=True, kw_only=True)
class Webhook:
    node: str
    events: list[PresenceEvent | JobEvent | OccupancyEvent]


class Headers(Protocol):
    """A dictionary, or the request headers of a web framework."""

    def items(self) -> Iterable[tuple[str, str]]: ...


def _refusal(reason: str) -> LumeshError:
    return LumeshError("invalid_signature", f"the webhook was refused: {reason}")


def _header(headers: Headers, name: str) -> str:
    for key, value in headers.items():
        if key.lower() == name:
            return value
    raise _refusal(f"it has no {name} header; set the webhook's secret in lumesh")


@hides_frames
def verify_webhook(*, secret: str, body: bytes | str, headers: Headers, tolerance_seconds: float = 300) -> Webhook:
    """Returns the events of a webhook request, or raises `LumeshError` with the code `invalid_signature`.

    `body` is the request body exactly as it was received. `tolerance_seconds` is the maximum difference between the
    request's timestamp and this machine's clock.
    """
    if not secret:
        raise ValueError("secret is empty; pass the webhook's secret")
    if not isinstance(body, bytes | str):
        raise TypeError("body must be the text or bytes of the request, not parsed JSON")
    signatures = _header(headers, "webhook-signature").split(" ")
    timestamp = _header(headers, "webhook-timestamp")
    if not (re.fullmatch(r"[0-9]{1,15}", timestamp) and abs(time.time() - int(timestamp)) <= tolerance_seconds):
        raise _refusal(f"its timestamp differs from this machine's clock by more than {tolerance_seconds} seconds")

    encoded = re.fullmatch(r"whsec_([A-Za-z0-9+/]{2,})={0,2}", secret)
    key = base64.b64decode(f"{encoded[1]}==") if encoded else secret.encode()
    prefix = f"{_header(headers, 'webhook-id')}.{timestamp}.".encode(errors="replace")
    digest = hmac.digest(key, prefix + (body.encode() if isinstance(body, str) else body), "sha256")
    expected = b"v1," + base64.b64encode(digest)
    if not any(hmac.compare_digest(expected, signature.encode(errors="replace")) for signature in signatures):
        raise _refusal("its signature does not match; check the secret, and pass the body unchanged")
    webhook: Webhook = decode(Webhook, json.loads(body))
    return webhook
