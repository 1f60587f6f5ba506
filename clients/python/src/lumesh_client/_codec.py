"""Converts between the API's JSON, which has names in camel case, and data classes with names in snake case."""

import dataclasses
import enum
import functools
import re
import typing
from typing import Any, ClassVar


class Omitted(enum.Enum):
    """The default of a parameter for which `None` has a meaning of its own. pydantic cannot validate a `sentinel`."""

    OMITTED = enum.auto()


OMITTED = Omitted.OMITTED


class Params[ResultT]:
    """The parameters of a method whose result is `ResultT`."""

    _method: ClassVar[str]
    _is_repeatable: ClassVar[bool]
    """True if executing the call twice has the same effect as executing it once."""


def result_type[ResultT](params: Params[ResultT]) -> type[ResultT]:
    base = type(params).__orig_bases__[0]  # type: ignore[attr-defined]
    return typing.cast(type[ResultT], typing.get_args(base)[0])


@functools.cache
def _fields(kind: type) -> list[tuple[str, str, Any]]:
    """Returns the Python name, the JSON name and the type of each field. A Python keyword ends in an underscore."""
    hints = typing.get_type_hints(kind)
    return [
        (field.name, re.sub(r"_(.?)", lambda match: match[1].upper(), field.name), hints[field.name])
        for field in dataclasses.fields(kind)
    ]


def encode(params: Any) -> dict[str, Any]:
    """Returns the JSON object of a data class. Values of the type `Any` belong to the user, and are not converted."""
    encoded = {}
    for name, json_name, kind in _fields(params.__class__):
        value = getattr(params, name)
        if value is not OMITTED and (value is not None or kind is Any):
            encoded[json_name] = value if kind is Any else _encode_value(value)
    return encoded


def _encode_value(value: Any) -> Any:
    if isinstance(value, str):
        return value
    if dataclasses.is_dataclass(value):
        return encode(value)
    return [_encode_value(item) for item in value] if isinstance(value, list | tuple) else value


def decode(kind: Any, value: Any) -> Any:
    """Converts JSON to the given type. Unknown fields are ignored, because results gain fields in new releases."""
    if value is None or isinstance(value, (str, int, float)):
        return value
    origin, arguments = typing.get_origin(kind), typing.get_args(kind)
    if origin is typing.Union:
        return decode(next((one for one in arguments if _fits(one, value)), Any), value)
    if origin is list:
        return [decode(arguments[0], item) for item in value]
    if origin is dict:
        return {key: decode(arguments[1], item) for key, item in value.items()}
    if isinstance(kind, type) and dataclasses.is_dataclass(kind):
        return kind(**{name: decode(hint, value[key]) for name, key, hint in _fields(kind) if key in value})
    return value


def _fits(kind: Any, value: Any) -> bool:
    """Returns true if `kind` is the member of a union that converts `value`."""
    if not (isinstance(kind, type) and dataclasses.is_dataclass(kind)):
        return typing.get_origin(kind) is type(value)
    required = {field.name for field in dataclasses.fields(kind) if field.default is dataclasses.MISSING}
    return isinstance(value, dict) and all(key in value for name, key, _ in _fields(kind) if name in required)
