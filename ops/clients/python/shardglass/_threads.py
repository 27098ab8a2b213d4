"""Daemon threads that are reused, since starting one costs more than a request. An executor's would delay the exit."""

from __future__ import annotations

import os
import threading
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import Callable

from ._connections import IDLE_SECONDS_MAX

_idle: list[SimpleQueue[Callable[[], None]]] = []  # a list's append, pop and remove are atomic


def run_in_thread(job: Callable[[], None]) -> None:
    """Raises RuntimeError if no thread can be started."""
    try:
        inbox = _idle.pop()
    except IndexError:
        inbox = SimpleQueue()
        threading.Thread(target=_work, args=[inbox], name="shardglass request", daemon=True).start()
    inbox.put(job)


def _work(inbox: SimpleQueue[Callable[[], None]]) -> None:
    while True:
        try:
            inbox.get(timeout=IDLE_SECONDS_MAX)()
            _idle.append(inbox)
        except Empty:
            with suppress(ValueError):  # a job is on its way
                return _idle.remove(inbox)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_idle.clear)
