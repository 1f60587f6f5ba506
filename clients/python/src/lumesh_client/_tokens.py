"""Signs the JSON Web Tokens with which clients connect and subscribe."""

import base64
import hmac
import time
from collections.abc import Mapping
from typing import Any

from ._payload import json_encoder
from ._tracebacks import hides_frames


def _base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data, padded=False).decode()


def _encode_part(value: Mapping[str, Any]) -> str:
    return _base64url(json_encoder().encode(value).encode())


@hides_frames
def sign_token(*, secret: str, user: str, ttl_seconds: int = 600, claims: Mapping[str, Any] | None = None) -> str:
    """Returns an HS256 token with which a user connects. It has the `iat` claim that revocation needs.

    `secret` is the value of `clients.token.hmacSecret`. `claims` adds claims such as `info`, `aud` or a tenant ID.
    """
    claims = claims or {}
    if not secret:
        raise ValueError("secret is empty; pass the value of clients.token.hmacSecret")
    if not isinstance(user, str):
        raise TypeError(f"user must be a string, but is {type(user).__name__}")
    if not isinstance(ttl_seconds, int) or ttl_seconds < 1:
        raise ValueError(f"ttl_seconds must be a positive integer, but is {ttl_seconds}")
    for name in ("sub", "iat", "exp"):
        if name in claims:
            raise ValueError(f'claims must not contain "{name}", which is set from user and ttl_seconds')
    now = int(time.time())
    payload = {**claims, "sub": user, "iat": now, "exp": now + ttl_seconds}
    text = f"{_encode_part({'alg': 'HS256', 'typ': 'JWT'})}.{_encode_part(payload)}"
    return f"{text}.{_base64url(hmac.digest(secret.encode(), text.encode(), 'sha256'))}"


@hides_frames
def sign_subscription_token(
    *, secret: str, user: str, channel: str, ttl_seconds: int = 600, claims: Mapping[str, Any] | None = None
) -> str:
    """Returns a token that lets a user's Centrifugo client subscribe to one channel, despite the channel rules."""
    if not channel:
        raise ValueError("channel is empty; pass the channel that the token grants")
    return sign_token(secret=secret, user=user, ttl_seconds=ttl_seconds, claims={**(claims or {}), "channel": channel})
