"""Checks that Python's usual types survive a publish, and that other values are refused."""

from dataclasses import dataclass
from datetime import datetime, timezone, UTC
from decimal import Decimal
from uuid import UUID

import pytest
from lumesh_client import Lumesh, Message
from lumesh_client.testing import start_node
from pydantic import BaseModel, Field, TypeAdapter


class Customer(BaseModel):
    first_name: str = Field(alias="firstName")


@dataclass
class Order:
    order_id: UUID
    at: datetime
    total: Decimal
    customers: list[Customer]


def test_pydantic_validates_a_message():
    assert TypeAdapter(Message).validate_python({"channel": "news", "data": 1}) == Message("news", 1)


def test_typed_values_are_read_back(lumesh_node):
    lumesh = Lumesh(lumesh_node.url)
    order = Order(UUID(int=1), datetime(2026, 1, 2, tzinfo=UTC), Decimal("1.10"), [Customer(firstName="Ann")])
    lumesh.publish("log:orders", order)
    lumesh.map.set("map:orders", "1", order)
    [message] = lumesh.history("log:orders").messages
    assert message.json() == {
        "order_id": "00000000-0000-0000-0000-000000000001",
        "at": "2026-01-02T00:00:00+00:00",
        "total": "1.10",
        "customers": [{"firstName": "Ann"}],
    }
    assert message.json(Order) == lumesh.map.get("map:orders").entries[0].json(Order) == order


def test_an_encoder_precedes_the_built_in_conversions(lumesh_node):
    lumesh = Lumesh(lumesh_node.url, encoder=lambda value: float(value) if isinstance(value, Decimal) else None)
    lumesh.publish("log:encoded", [Decimal("1.5"), datetime(2026, 1, 2).date()])
    for value in ({1}, {"nested": b"bytes"}, object(), float("nan"), "\ud800", Order):
        with pytest.raises((TypeError, ValueError)):
            lumesh.publish("log:encoded", value)
    assert [message.data for message in lumesh.messages("log:encoded")] == ['[1.5,"2026-01-02"]']


def test_start_node_reports_an_invalid_setting():
    with pytest.raises(RuntimeError, match="api.nonsense"), start_node(settings={"api.nonsense": 1}):
        pass


@pytest.mark.parametrize("name", ["\ud800", object()])
def test_a_broadcast_with_a_name_that_cannot_be_encoded_publishes_nothing(lumesh_node, name):
    lumesh, first = Lumesh(lumesh_node.url), f"log:before-{type(name).__name__}"
    with pytest.raises((UnicodeEncodeError, TypeError)):
        lumesh.broadcast([first, *map(str, range(1000)), name], "x")
    assert lumesh.publish(first, "x").position.endswith(":1")
