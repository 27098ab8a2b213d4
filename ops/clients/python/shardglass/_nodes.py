"""The failure monitor of each address, shared by all calls: whether it is alive, and how long it takes."""

from __future__ import annotations

import atexit
import math
import os
import time

from ._attempts import Attempt, Pool
from ._connections import Response
from ._timeouts import HALF_LIFE_SECONDS, LearnedTimeout, budget

PROBE_SECONDS_MIN = 0.5  # a frozen node is left after three times this
RESPONSE_SECONDS_MIN = 2.0  # a request may have to wait for an election


class Node:
    def __init__(self, url: str) -> None:
        self.probe_timeout = LearnedTimeout(PROBE_SECONDS_MIN)
        self.response_timeout = LearnedTimeout(RESPONSE_SECONDS_MIN)
        self.url, self.pool = url, Pool(url, self.response_timeout)
        self.probes = Pool(url, self.probe_timeout)  # a busy node is slow to accept a new connection
        self.failed_at = self.down_until = self.heard_at = self.may_probe_at = -math.inf
        self.resent_at = self.overtaken_at = -math.inf
        self.alive_at = -math.inf  # the start of the newest attempt that it has answered
        self.suspected_at = self.witnessed_at = math.inf  # in this silence: its first probe, and another's answer

    def learn(self, attempt: Attempt, timeout: LearnedTimeout) -> None:
        if not isinstance(attempt.result, Response):
            return
        with self.pool.lock:
            self.heard_at, self.alive_at = time.monotonic(), max(self.alive_at, attempt.begun_at)
            self.suspected_at, self.witnessed_at, self.down_until = math.inf, math.inf, -math.inf
            if attempt.wait == 0:
                timeout.on_waited(attempt.begun_at + attempt.allowance)

    def on_silence(self, others: list[Node]) -> None:
        """A node is down if it misses its probe, and stays silent after another has answered a later one.

        So nobody is blamed if all are slow, or if this process was paused.
        """
        self.probe()
        with self.pool.lock:
            now, timeout = time.monotonic(), self.probe_timeout.seconds()
            if self.pool.handshake_at > self.suspected_at:  # it is alive, and the probe may wait behind handshakes
                self.suspected_at = self.witnessed_at = math.inf
            self.suspected_at = min(self.suspected_at, now)
            if now >= self.witnessed_at + timeout:
                self.suspected_at, self.witnessed_at, self.down_until = math.inf, math.inf, now + HALF_LIFE_SECONDS
            if now < self.suspected_at + timeout:
                return
            if any(other.alive_at > self.suspected_at for other in others):
                self.witnessed_at = min(self.witnessed_at, now)
                return
        for other in others:
            other.probe()

    def may_resend(self, silent: Attempt) -> bool:
        """One resend at a time tells a slow node from a dead connection. If it overtakes, the others follow."""
        with self.pool.lock:
            is_due = time.monotonic() >= self.resent_at + self.response_timeout.seconds()
            if not ((is_due or silent.begun_at < self.overtaken_at) and budget.spend()):
                return False
            self.resent_at = time.monotonic()
            return True

    def on_overtaken(self, winner: Attempt) -> None:
        self.failed_at = self.overtaken_at = time.monotonic()
        budget.earn(1)
        if self.overtaken_at < winner.begun_at + PROBE_SECONDS_MIN:  # nobody is too busy for new connections
            self.pool.doubts_until = max(self.pool.doubts_until, winner.begun_at)

    def probe(self) -> None:
        def on_end(probe: Attempt) -> None:
            self.learn(probe, self.probe_timeout)
            self.may_probe_at = time.monotonic() + self.probe_timeout.seconds()

        with self.pool.lock:
            if time.monotonic() < self.may_probe_at:
                return
            self.may_probe_at = math.inf
        probe = Attempt(self.probes, "GET", "/healthz", {}, b"", on_end, is_urgent=True)
        self.probes.submit(probe)
        probe.release()


_nodes: dict[str, Node] = {}


def node_at(url: str) -> Node:
    return _nodes.get(url) or _nodes.setdefault(url, Node(url))


@atexit.register
def _forget_all() -> None:
    while _nodes:
        node = _nodes.popitem()[1]
        for connection in node.pool.idle + node.probes.idle:  # without a lock, which after a fork nobody may release
            connection.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_all)  # or parent and child would read each other's responses
