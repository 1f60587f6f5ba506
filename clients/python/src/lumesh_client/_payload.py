"""Converts the application's values to JSON and back."""

import base64
import builtins
import dataclasses
import datetime
import decimal
import enum
import functools
import json
import uuid
from collections.abc import Callable
from contextlib import suppress
from typing import Any, overload

Encoder = Callable[[Any], Any]


def json_encoder(encoder: Encoder | None = None) -> json.JSONEncoder:
    def convert(value: Any) -> Any:
        if encoder is not None:
            with suppress(TypeError):
                if (converted := encoder(value)) is not None:
                    return converted
        return _to_json_value(value)

    return json.JSONEncoder(separators=(",", ":"), ensure_ascii=False, allow_nan=False, default=convert)


def _to_json_value(value: Any) -> Any:
    if isinstance(value, datetime.date | datetime.time):
        return value.isoformat()
    # A JSON number would lose the digits of a Decimal in most parsers.
    if isinstance(value, uuid.UUID | decimal.Decimal):
        return str(value)
    if isinstance(value, enum.Enum):
        return value.value
    if hasattr(type(value), "model_dump"):
        return value.model_dump(mode="json", by_alias=True)
    if dataclasses.is_dataclass(type(value)):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    raise TypeError(f"a value of type {type(value).__name__} cannot be sent as JSON; convert it, or pass an encoder")


@functools.lru_cache(maxsize=256)
def _validator(kind: Any) -> Callable[[bytes], Any]:
    try:
        from pydantic import TypeAdapter
    except ImportError as cause:
        raise ImportError("json() needs Pydantic 2 to convert a payload to a type; install pydantic") from cause
    return TypeAdapter(kind).validate_json


class Payload:
    """Reads the payload of a job, a retained message or a map entry."""

    def bytes(self: Any) -> builtins.bytes:
        """Returns the payload as bytes, whether it was published as text or as binary data."""
        return (self.data or "").encode() if self.base64 is None else base64.b64decode(self.base64)

    @overload
    def json(self) -> Any: ...
    @overload
    def json[T](self, kind: type[T]) -> T: ...
    def json(self, kind: Any = None) -> Any:
        """Parses the payload as JSON. Pydantic validates and converts it if a type, such as a data class, is given."""
        return json.loads(self.bytes()) if kind is None else _validator(kind)(self.bytes())
