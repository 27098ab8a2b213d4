"""The requests to one address, within the bounds of its pool.

Each runs in a thread, so that its call can stop waiting for it without closing its connection.
"""

from __future__ import annotations

import math
import ssl
import threading
import time
from collections import deque
from contextlib import suppress
from dataclasses import dataclass, field
from http.client import HTTPException
from typing import Callable
from urllib.error import URLError

import shardglass

from ._connections import Connection, Response
from ._threads import run_in_thread
from ._timeouts import HALF_LIFE_SECONDS, LearnedTimeout

CALLS_MAX = 128  # per address; further calls wait
CONNECTIONS_MAX = 256  # with those of requests that were given up
DIALS_MAX = 4  # a slow node that is given hundreds of handshakes finishes none in time
NODE_SECONDS_MAX = 60  # the longest deadline that a node accepts
NODE_SHARE = 0.9  # of the time left: the node gives up first, so that its response can state the outcome


@dataclass(eq=False)
class Attempt:
    pool: Pool
    method: str
    target: str
    headers: dict[str, str]
    body: bytes
    on_end: Callable[[Attempt], None]
    deadline: float = math.inf
    wait: float = 0  # how long the node is asked to hold the request
    allowance: float = 0  # how much longer than others it may rightly be silent
    is_urgent: bool = False  # outside the pool's bounds
    is_retry: bool = False  # it does not wait behind new calls and their dials
    doubts_until: float = -math.inf  # it takes no connection that has been idle since before then
    made_at: float = field(default_factory=time.monotonic)
    begun_at: float = math.inf  # when it left the queue
    heard_at: float = -math.inf
    is_sent: bool = False
    is_cancelled: bool = False  # it must not be sent any more
    socket_timeout: float | None = None
    connection: Connection | None = None
    expiry: threading.Timer | None = None
    result: Response | Exception | None = None

    def start(self) -> None:
        try:
            run_in_thread(self.run)
        except RuntimeError:  # the interpreter is exiting
            self.socket_timeout = self.node_seconds()
            self.run()

    def node_seconds(self) -> float:
        return max(0.001, min(NODE_SECONDS_MAX, NODE_SHARE * (self.deadline - time.monotonic())))

    def run(self) -> None:
        if self.wait == 0:
            self.headers.setdefault("Shardglass-Timeout-Ms", f"{self.node_seconds() * 1000:.0f}")
        try:
            self.result = shardglass.urlopen(self.pool.url, self.method, self.target, self.headers, self.body, self)
        except Exception as error:
            self.result = error
        with self.pool.lock:
            if self.expiry:
                self.expiry.cancel()
            self.pool.running.discard(self)
        self.release()
        self.on_end(self)

    def release(self) -> None:
        """Gives its turn to the next call. A late response still ends it, and leaves the connection to the pool."""
        with self.pool.lock:
            self.pool.awaited.discard(self)
            self.pool.unconnected.discard(self)
            if self.begun_at == math.inf or time.monotonic() < self.made_at + self.wait:
                self.close()  # a node must learn that nobody waits, or it would grant a lock
            elif self.result is None and self.expiry is None:
                self.expiry = threading.Timer(self.node_seconds() / NODE_SHARE + HALF_LIFE_SECONDS, self.close)
                self.expiry.daemon = True
                with suppress(RuntimeError):
                    self.expiry.start()
        self.pool.dispatch()

    def close(self) -> None:
        with self.pool.lock:
            self.is_cancelled = True
            if self.connection:
                self.connection.interrupt()

    def on_progress(self) -> None:
        self.heard_at = time.monotonic()


def urlopen(url: str, method: str, target: str, headers: dict[str, str], body: bytes, attempt: Attempt) -> Response:
    """Raises URLError if nothing was sent, and another OSError or an HTTPException after that."""
    pool = attempt.pool
    try:
        if (connection := pool.take(attempt.doubts_until)) is None:
            connection = Connection(url, attempt.socket_timeout or NODE_SECONDS_MAX)
            if isinstance(connection.sock, ssl.SSLSocket):
                pool.handshake_at = time.monotonic()
    except (OSError, HTTPException) as error:
        raise URLError(error) from error
    with pool.lock:
        if attempt.is_cancelled:
            pool.keep(connection)
            raise URLError("the call has ended")
        attempt.connection, attempt.is_sent = connection, True
        pool.unconnected.discard(attempt)
    pool.dispatch()
    try:
        return connection.exchange(method, target, headers, body, attempt.socket_timeout, attempt.on_progress)
    except (OSError, HTTPException):
        if not attempt.is_cancelled:  # what broke this connection has probably broken the others
            pool.doubts_until = time.monotonic()
        raise
    finally:
        with pool.lock:
            attempt.connection = None
            pool.keep(connection)


class Pool:
    def __init__(self, url: str, response_timeout: LearnedTimeout) -> None:
        self.url, self.response_timeout = url, response_timeout
        self.lock = threading.RLock()
        self.queue: deque[Attempt] = deque()
        self.awaited: set[Attempt] = set()
        self.running: set[Attempt] = set()
        self.unconnected: set[Attempt] = set()  # awaited, and without a connection yet
        self.idle: list[Connection] = []  # the newest last
        self.doubts_until = self.handshake_at = -math.inf

    def submit(self, attempt: Attempt, is_retry: bool = False) -> None:
        if attempt.is_urgent:
            attempt.begun_at = time.monotonic()
            return attempt.start()
        attempt.is_retry = is_retry
        with self.lock:
            (self.queue.appendleft if is_retry else self.queue.append)(attempt)
        self.dispatch()

    def dispatch(self) -> None:
        while True:
            with self.lock:
                if not self.queue or len(self.awaited) >= CALLS_MAX or len(self.running) >= CONNECTIONS_MAX:
                    return
                if len(self.unconnected) >= len(self.idle) + DIALS_MAX and not self.queue[0].is_retry:
                    return
                attempt, now = self.queue.popleft(), time.monotonic()
                # Under a backlog, a request with little time left would only take the turn of one that can succeed.
                needs = min(now - attempt.made_at, self.response_timeout.seconds())
                if attempt.is_cancelled or attempt.deadline - now < needs:
                    continue
                attempt.begun_at = now
                self.awaited.add(attempt)
                self.running.add(attempt)
                self.unconnected.add(attempt)
            attempt.start()

    def take(self, doubts_until: float) -> Connection | None:
        """Returns None if the caller has to open a connection."""
        with self.lock:
            while self.idle and self.idle[-1].idle_since > max(doubts_until, self.doubts_until):
                if (connection := self.idle.pop()).is_usable():
                    return connection
                connection.close()
            while self.idle and (len(self.idle) + len(self.running) > CONNECTIONS_MAX or not self.idle[0].is_usable()):
                self.idle.pop(0).close()
            return None

    def keep(self, connection: Connection) -> None:
        if connection.is_reusable:
            connection.idle_since = time.monotonic()
            self.idle.append(connection)
        else:
            connection.close()
