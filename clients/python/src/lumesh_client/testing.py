"""Starts a real node for an application's tests."""

import json
import os
import shlex
import shutil
import subprocess
import threading
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import IO, Any

START_SECONDS = 60
STOP_SECONDS = 10
KEPT_LOG_LINES = 100
_IS_WINDOWS = os.name == "nt"


@dataclass(frozen=True)
class Node:
    url: str
    """The address of the API, for `Lumesh` and `AsyncLumesh`."""
    listeners: list[str]
    """The `host:port` of each entry in `servers`."""


@contextmanager
def start_node(
    config: str | os.PathLike[str] | None = None,
    *,
    settings: Mapping[str, Any] | None = None,
    command: Sequence[str] | None = None,
) -> Iterator[Node]:
    """Runs a single node on free loopback ports, with an empty data directory.

    Args:
        config: The configuration file. The default is `lumesh.yaml`, if it exists.
        settings: Overrides by path, such as `{"clients.publish": ["chat:*"]}`.
        command: The server's program and its first arguments. The default is `LUMESH_COMMAND`, or else `lumesh`.
    """
    # The server would read the variable as a setting.
    environment = dict(os.environ)
    default_command = _split_words(environment.pop("LUMESH_COMMAND", "")) or _installed_command()
    line = [*(command or default_command), "start", "--temporary", *([os.fspath(config)] if config else [])]
    for path, value in (settings or {}).items():
        line += ["--set", f"{path}={value if isinstance(value, str) else json.dumps(value)}"]
    pipe = subprocess.PIPE
    try:
        process = subprocess.Popen(line, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, env=environment)
    except FileNotFoundError:
        raise RuntimeError(f"cannot run {line[0]}; install the lumesh server, or set LUMESH_COMMAND") from None
    log: deque[str] = deque(maxlen=KEPT_LOG_LINES)
    ready: Future[Node | None] = Future()
    threading.Thread(target=_read_log, args=(process.stdout, log, ready), daemon=True).start()
    try:
        if not wait([ready], START_SECONDS).done or (node := ready.result()) is None:
            raise RuntimeError(f"the lumesh node did not become ready:\n{''.join(log)}")
        yield node
    finally:
        _stop(process)


def _split_words(command: str) -> list[str]:
    return [word.strip("\"'") for word in shlex.split(command, posix=False)] if _IS_WINDOWS else shlex.split(command)


def _installed_command() -> list[str]:
    # The batch file of a local or global installation needs cmd.exe, which would interpret the settings.
    if _IS_WINDOWS and (batch_file := shutil.which("lumesh.cmd")):
        for modules in ("..", "node_modules"):
            script = os.path.join(os.path.dirname(batch_file), modules, "lumesh", "bin", "lumesh.js")
            if os.path.exists(script):
                return ["node", script]
    return ["lumesh"]


def _read_log(output: IO[bytes], log: deque[str], ready: Future[Node | None]) -> None:
    with output:
        for line in output:
            log.append(line.decode(errors="replace"))
            if not ready.done() and b'"event":"ready"' in line:
                event = json.loads(line)
                ready.set_result(Node(event["console"].rstrip("/"), event["clients"]))
    if not ready.done():
        ready.set_result(None)


def _stop(process: subprocess.Popen[bytes]) -> None:
    if _IS_WINDOWS and process.stdin:
        # A signal would kill the node before it has deleted its data.
        process.stdin.close()
    else:
        # Closing the pipe is not sufficient, because processes that the tests have forked keep it open.
        process.terminate()
    with suppress(subprocess.TimeoutExpired):
        process.wait(STOP_SECONDS)
    process.kill()
    process.wait()
    if process.stdin:
        process.stdin.close()
