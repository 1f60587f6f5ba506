"""Identifies the current process, so that a child never uses the connections that it inherited."""

import os

ProcessId = tuple[int, int]
_forks = 0


def _count_fork() -> None:
    global _forks
    _forks += 1


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_count_fork)


def current_process() -> ProcessId:
    """Returns the PID and the number of forks.

    Neither is sufficient alone: a server that forks in C may skip Python's hooks, and a process can get the PID of an
    ancestor that has exited.
    """
    return os.getpid(), _forks
