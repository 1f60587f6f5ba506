"""The fixture that pytest loads when this package is installed."""

from collections.abc import Iterator

import pytest

from .testing import Node, start_node


@pytest.fixture(scope="session")
def lumesh_node() -> Iterator[Node]:
    """A real lumesh node that all tests share. It reads the file that LUMESH_CONFIG names, or else lumesh.yaml."""
    with start_node() as node:
        yield node
