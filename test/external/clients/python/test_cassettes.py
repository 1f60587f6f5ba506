"""Checks the synchronous client under vcrpy, which replaces urllib3's connection classes for each cassette."""

import subprocess
import sys

import pytest
import vcr
from lumesh_client import Lumesh


@pytest.mark.parametrize("earlier_calls", [0, 1])
def test_a_shared_client_uses_the_current_cassette(lumesh_node, tmp_path, earlier_calls):
    lumesh = Lumesh(lumesh_node.url)

    def publish():
        return int(lumesh.publish(f"log:cassettes-{earlier_calls}", "x").position.split(":")[1]) - earlier_calls

    for _ in range(earlier_calls):
        publish()
    offsets = []
    for name in "abab":
        with vcr.use_cassette(tmp_path / name):
            offsets.append(publish())
    assert [*offsets, publish()] == [1, 2, 1, 2, 3]


def test_the_client_can_be_imported_inside_a_cassette(lumesh_node, tmp_path):
    program = f"""
import vcr
for name in "aba":
    with vcr.use_cassette(f"{tmp_path}/{{name}}"):
        from lumesh_client import Lumesh
        print(Lumesh("{lumesh_node.url}").publish("log:late-import", "x").position[-1], end="")
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "121"
