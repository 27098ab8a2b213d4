"""Locks and registrations: keys that expire unless their owner renews them.

A TTL is counted from when its renewal was first sent, so it ends here before it can end in the cluster.
"""

from __future__ import annotations

import json
import os
import threading
import time
from contextlib import contextmanager
from datetime import timedelta
from typing import Iterator

from ._errors import Error
from ._keys import compare_and_set, delete, if_match, put
from ._retry import Body, Call, bytes_of, log
from ._traces import trace_context

RENEW_AFTER = 1 / 4  # of the TTL
GIVE_UP_AFTER = 3 / 4  # of the TTL; the rest is for the work to stop
LOST_RELEASE_SECONDS = 1  # a lost lock is about to expire anyway
CLOCK_CHECK_SECONDS = 0.25  # a timer does not count a suspend of the machine


class _Lease:
    """A granted lock."""

    def __init__(self, name: str, version: int, ttl: float) -> None:
        self.name, self.version, self.ttl = name, version, ttl
        self.sent_at = time.monotonic(), time.time()
        self.pid = os.getpid()  # a forked child neither holds nor releases its parent's lock

    def left(self, fraction: float) -> float:
        """The seconds until this fraction of the TTL has passed. The wall clock covers a suspend."""
        monotonic, wall = self.sent_at
        return fraction * self.ttl - max(time.monotonic() - monotonic, time.time() - wall)

    def renew(self, within: float) -> None:
        sent_at = time.monotonic(), time.time()
        query, condition = {"key": self.name, "ttl": self.ttl}, if_match(self.version)
        Call("PUT", "locks", query, None, condition, (), within, is_established=True, renews=self.ttl).run()
        self.sent_at = sent_at

    def release(self) -> None:
        if os.getpid() != self.pid:
            return
        within = max(LOST_RELEASE_SECONDS, min(30, self.left(1)))
        try:
            Call("DELETE", "locks", {"key": self.name}, None, if_match(self.version), within=within).run()
        except Error as error:
            log.warning("the lock %s is left to expire: %s", self.name, error)


class _Lost(threading.Event):
    """Checks the clock, so it is right even if the renewals hang or the whole process was paused."""

    def __init__(self, lease: _Lease) -> None:
        super().__init__()
        self.lease = lease

    def is_set(self) -> bool:
        if self.lease.left(GIVE_UP_AFTER) <= 0 or os.getpid() != self.lease.pid:
            self.set()
        return super().is_set()

    def wait(self, timeout: float | None = None) -> bool:
        ends = time.monotonic() + (float("inf") if timeout is None else timeout)
        while not self.is_set() and (left := ends - time.monotonic()) > 0:
            super().wait(min(left, self.lease.left(GIVE_UP_AFTER), CLOCK_CHECK_SECONDS))
        return self.is_set()


def _check_seconds(**durations: object) -> None:
    for name, seconds in durations.items():
        if seconds is None or isinstance(seconds, (str, bytes, timedelta)):
            raise TypeError(f"{name} must be a number of seconds, not {type(seconds).__name__}")


@contextmanager
def _held(name: str, ttl: float, wait: float) -> Iterator[_Lease]:
    _check_seconds(ttl=ttl, wait=wait)
    wait_ends = time.monotonic() + wait
    while True:
        query = {"key": name, "ttl": ttl, "wait": max(0, wait_ends - time.monotonic())}
        lease = _Lease(name, json.loads(Call("POST", "locks", query).run().body)["version"], ttl)
        try:
            try:
                lease.renew(ttl / 2)  # nobody knows how long the grant was on its way
            except Error as error:
                if time.monotonic() < wait_ends and error.code in ("timeout", "condition-failed"):
                    continue
                raise
            yield lease
            return
        finally:
            lease.release()


@contextmanager
def lock(name: str, ttl: float = 20, wait: float = 300) -> Iterator[tuple[int, float]]:
    """Yields the fencing token, and the time.monotonic() by which the work must end."""
    with _held(name, ttl, wait) as lease:
        yield lease.version, lease.sent_at[0] + ttl


@contextmanager
def renewed_lock(name: str, ttl: float = 20, wait: float = 300) -> Iterator[tuple[int, threading.Event]]:
    """Yields the fencing token, and an Event that is set once the lock may be lost."""
    with _held(name, ttl, wait) as lease:
        lost = _Lost(lease)
        threading.Thread(target=_keep_renewing, args=[lease, lost], name="shardglass lock", daemon=True).start()
        try:
            yield lease.version, lost
        finally:
            lost.set()


@trace_context(None)  # a thread may inherit the context, and renewals would extend its trace without end
def _keep_renewing(lease: _Lease, lost: _Lost) -> None:
    while not lost.wait(lease.left(RENEW_AFTER)):
        try:
            lease.renew(lease.left(GIVE_UP_AFTER))
        except Error as error:
            if error.code == "condition-failed":
                lost.set()
            lost.wait(min(1, lease.ttl / 8))  # any other failure may pass while the lease lasts


def register(key: str, address: Body, stop: threading.Event, ttl: float = 10) -> None:
    """Keeps `key` alive until `stop` is set, and writes it again if it has expired.

    It renews and deletes only its own write: while another instance has the key, this one stands by.
    """
    _check_seconds(ttl=ttl)
    value = bytes_of(address)
    version = put(key, value, ttl=ttl)
    query = {"key": key, "ttl": ttl}
    due = time.monotonic() + ttl / 3
    while not stop.wait(due - time.monotonic()):
        started = time.monotonic()
        condition = if_match(version)
        try:
            touch = Call("POST", "touch", query, None, condition, [404, 412], ttl, is_established=True, renews=ttl)
            with trace_context(None):
                if touch.run().status != 204:
                    version = compare_and_set(key, 0, value, within=ttl, ttl=ttl) or version
        except Error as error:
            if error.code in ("unauthorized", "forbidden", "bad-request"):
                raise
        due = started + ttl / 3
    try:
        delete(key, version, within=max(LOST_RELEASE_SECONDS, min(30, ttl)))
    except Error as error:
        log.warning("the key %s is left to expire: %s", key, error)
