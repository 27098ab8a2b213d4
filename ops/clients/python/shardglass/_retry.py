"""A request through all its attempts: which node is next, when to resend, and when to give up."""

from __future__ import annotations

import json
import logging
import math
import os
import random
import time
import uuid
from dataclasses import dataclass, field
from http.client import HTTPException
from queue import Empty, SimpleQueue
from typing import IO, Any, Container, Iterable, Mapping, Union, cast
from urllib.parse import quote, urlencode

from ._attempts import NODE_SHARE, Attempt
from ._connections import Response
from ._errors import Error
from ._nodes import RESPONSE_SECONDS_MIN, Node, node_at
from ._responses import Failure, failure_of_error, failure_of_response
from ._timeouts import CALLS_PER_RETRY, budget
from ._traces import trace_headers

Body = Union[bytes, bytearray, memoryview, str, IO[bytes], IO[str], Iterable[bytes], None]

CHECKS_PER_PROBE = 5  # how often a silent request looks at its node's monitor and at the budget
UPLOAD_BYTES_PER_SECOND_MIN = 64_000  # an upload shows no progress, so it is granted the time of a slow link
BACKOFF_SECONDS_MIN = 0.02
BACKOFF_SECONDS_MAX = 0.25  # an election takes under a second
STORED_RESULTS = ("no-such-key", "condition-failed", "given-up")  # these speak for all attempts under one key
REPAIRABLE_STATUSES = (409, 410, 507)  # such as a lost shard: a watch or a renewal waits for the operator

log = logging.getLogger("shardglass")


def request(
    method: str,
    path: str,
    body: Body = None,
    headers: Mapping[str, str] | None = None,
    expect: Container[int] = (),
    within: float = 30,
    **query: Any,
) -> tuple[int, str | None, bytes]:
    """Returns (status, ETag, body). Raises Error unless the status is 2xx or in `expect`."""
    response = Call(method, path, query, body, headers, expect, within).run()
    return response.status, response.headers["ETag"], response.body


def bytes_of(body: Body) -> bytes:
    """Reads a file or an iterator whole, since a retry must send it again."""
    data: Any = body.read() if body is not None and hasattr(body, "read") else body
    if data is None or isinstance(data, str):
        return (data or "").encode()
    try:
        return bytes(memoryview(data))
    except TypeError:
        if isinstance(data, Iterable) and not isinstance(data, Mapping):
            return b"".join(data)
    raise TypeError(f"a value must be bytes, text or a file, not {type(data).__name__}")


@dataclass
class Call:
    method: str
    path: str
    query: Mapping[str, Any]
    body: Body = None
    headers: Mapping[str, str] | None = None
    expect: Container[int] = ()
    within: float = 30
    is_established: bool = False  # these addresses have served the caller, so a wrong response is an outage
    renews: float = math.inf  # the TTL, if this is a renewal
    failures: dict[str, Failure] = field(default_factory=dict)  # the last at each node
    doubt: Failure | None = None  # the first attempt that may have been applied
    refused: str | None = None  # the code of the last error that a node responded with
    open: dict[Attempt, Node] = field(default_factory=dict)  # the oldest first; whichever responds ends the call
    left_at: dict[Node, float] = field(default_factory=dict)  # when this call gave up waiting for each node

    def run(self) -> Response:
        wait = self.query.get("wait") or 0
        if isinstance(wait, str):
            raise TypeError(f"wait must be a number of seconds, not {wait!r}")
        self.nodes, self.data = [node_at(url) for url in _urls()], bytes_of(self.body)
        self.own = {name.title(): value for name, value in (self.headers or {}).items()}
        # All attempts share one Idempotency-Key, so a write is applied at most once.
        self.usual = {"Authorization": f"Bearer {_variable('SHARDGLASS_TOKEN')}", "Idempotency-Key": str(uuid.uuid4())}
        if "Traceparent" not in self.own:
            self.usual.update(trace_headers())
        if self.data:  # routes that take a raw value ignore the type
            self.usual["Content-Type"] = "application/json"
        self.wait_ends = time.monotonic() + wait
        self.deadline = self.wait_ends + self.within
        self.ended: SimpleQueue[Attempt] = SimpleQueue()
        budget.earn(1 / CALLS_PER_RETRY)
        try:
            return self.retry()
        finally:
            self.abandon()

    def retry(self) -> Response:
        latest: Attempt | None = None  # None during a pause
        retry_at, backoff, status = -math.inf, BACKOFF_SECONDS_MIN, None
        while (now := time.monotonic()) < self.deadline:
            if self.is_given_up(latest) if latest else now >= retry_at:
                latest = self.send(latest)
            check_at = self.check_at(latest, now) if latest else retry_at
            try:
                attempt = self.ended.get(timeout=max(0, min(check_at, self.deadline) - time.monotonic()))
            except Empty:
                continue
            if attempt not in self.open:
                continue
            result = self.judge(attempt)
            if isinstance(result, Response):
                return result
            status = result.status
            if attempt is latest or not self.open:
                latest, retry_at = None, time.monotonic() + max(self.pause(result), backoff) * random.uniform(1, 1.5)
                backoff = min(2 * backoff, BACKOFF_SECONDS_MAX)
                # A shorter attempt would only turn not_applied into unknown.
                if retry_at + BACKOFF_SECONDS_MIN > self.deadline:
                    if not self.open:
                        break
                    retry_at = math.inf
        for node in self.open.values():  # or calls with short deadlines would never leave a frozen node
            self.record(node, Failure("timeout", "no response in time"))
        raise self.error("timeout", None if self.open else status)

    def next_node(self) -> Node:
        """The first node that has never failed, or else the one that failed longest ago."""
        return min(self.nodes, key=lambda node: max(node.failed_at, node.down_until, self.left_at.get(node, -math.inf)))

    def send(self, silent: Attempt | None) -> Attempt:
        node, wait = self.next_node(), max(0, self.wait_ends - time.monotonic())
        query = {**self.query, "wait": f"{wait * 1000:.0f}ms"} if self.query.get("wait") else self.query
        given = {name: json.dumps(v) if isinstance(v, bool) else v for name, v in query.items() if v is not None}
        headers, ended = {**self.usual, **self.own}, self.ended
        if wait == 0:  # a node that is cut off from the others says so, just before the request would be resent
            retry_seconds = NODE_SHARE * min(RESPONSE_SECONDS_MIN, self.renews / 8)
            headers.setdefault("Shardglass-Retry-Ms", f"{max(1, retry_seconds * 1000):.0f}")
        if self.refused:  # or the cluster would count each attempt as a failed call
            waited = max(0, time.monotonic() - self.wait_ends)
            headers["Shardglass-Retried"] = f"{waited * 1000:.0f}; {self.refused}"

        def on_end(attempt: Attempt) -> None:
            node.learn(attempt, node.response_timeout)
            ended.put(attempt)

        target = f"/v1/{quote(self.path)}?{urlencode(given)}"
        attempt = Attempt(node.pool, self.method, target, headers, self.data, on_end, self.deadline, wait)
        attempt.allowance = len(self.data) / UPLOAD_BYTES_PER_SECOND_MIN
        if (self.method, self.path) == ("DELETE", "keys"):  # a second one could delete keys after the call has ended
            attempt.allowance = attempt.node_seconds()
        attempt.is_urgent = bool(self.query.get("wait")) or self.renews < math.inf
        if silent and self.open[silent] is node:
            attempt.doubts_until = time.monotonic()
        self.open[attempt] = node
        node.pool.submit(attempt, is_retry=bool(silent or self.failures))
        if silent:
            silent.release()
        return attempt

    def check_at(self, attempt: Attempt, now: float) -> float:
        return max(min(self.due(attempt)), now + self.open[attempt].probe_timeout.seconds() / CHECKS_PER_PROBE)

    def due(self, attempt: Attempt) -> tuple[float, float]:
        """When the attempt's silence calls for a probe, and when for a resend."""
        node, response_timeout = self.open[attempt], self.open[attempt].response_timeout.seconds()
        probe_after = response_timeout if attempt.wait else node.probe_timeout.seconds()
        probe_at = max(attempt.made_at, attempt.heard_at, node.heard_at) + probe_after
        begun_at = min(attempt.begun_at, time.monotonic())  # the time in the queue does not count
        silent_since = max(begun_at + attempt.wait + attempt.allowance, attempt.heard_at)
        # A renewal has to try other nodes before its TTL ends.
        return probe_at if len(self.nodes) > 1 else math.inf, silent_since + min(response_timeout, self.renews / 8)

    def is_given_up(self, attempt: Attempt) -> bool:
        node, now, (probe_at, resend_at) = self.open[attempt], time.monotonic(), self.due(attempt)
        if now >= probe_at:
            node.on_silence([other for other in self.nodes if other is not node])
        if now < node.down_until and self.next_node() is not node:
            self.record(node, Failure("timeout", "no response to a probe"))
            return True
        # Its connection alone may be dead, or the node may be cut off and too old to know Shardglass-Retry-Ms.
        if now >= resend_at and attempt.result is None and (self.renews < math.inf or node.may_resend(attempt)):
            self.left_at[node] = now
            return True
        return False

    def judge(self, attempt: Attempt) -> Response | Failure:
        """Raises Error if no other attempt can help."""
        overtaken = list(self.open.values())[: list(self.open).index(attempt)]
        node, result = self.open.pop(attempt), attempt.result
        if isinstance(result, (OSError, HTTPException)):
            failure = failure_of_error(result)
        elif not isinstance(result, Response):
            raise cast(Exception, result)
        elif refusal := failure_of_response(self.method, self.path.partition("/")[0], result, self.expect):
            failure = refusal
            if failure.code.replace("-", "").isalpha() and failure.code.isascii():
                self.refused = failure.code
        else:
            for slower in overtaken:
                slower.on_overtaken(attempt)
            return result
        if failure.code in STORED_RESULTS:
            self.abandon()
        self.record(node, failure)
        if failure.code == "given-up":  # aborted for good: its key would only replay that
            if "Idempotency-Key" in self.own:
                raise self.error(failure.code, failure.status)
            self.usual["Idempotency-Key"] = str(uuid.uuid4())
        if self.is_final(failure) or self.is_misdirected_everywhere():
            raise self.error(failure.code, failure.status)
        return failure

    def pause(self, failure: Failure) -> float:
        """Without budget, a call that was refused for overload waits longer."""
        is_paid = failure.pause == 0 or self.renews < math.inf or budget.spend()
        return failure.pause if is_paid else failure.pause + RESPONSE_SECONDS_MIN

    def abandon(self) -> None:
        while self.open:
            attempt = self.open.popitem()[0]
            with attempt.pool.lock:
                attempt.is_cancelled = True
            attempt.release()
            if attempt.is_sent and self.method not in ("GET", "HEAD"):
                self.doubt = self.doubt or Failure("timeout", "no response in time")

    def record(self, node: Node, failure: Failure) -> None:
        if failure.code in STORED_RESULTS:
            self.doubt = None
        elif failure.may_have_run and self.method not in ("GET", "HEAD"):
            self.doubt = self.doubt or failure
        if not self.is_final(failure):
            node.failed_at = time.monotonic()
            if node.url not in self.failures:
                log.warning("%s %s at %s: %s", self.method, self.path, node.url, failure.text)
        self.failures[node.url] = failure

    def is_final(self, failure: Failure) -> bool:
        return failure.is_final and not (self.is_established and failure.status in REPAIRABLE_STATUSES)

    def is_misdirected_everywhere(self) -> bool:
        failures = [self.failures.get(node.url) for node in self.nodes]
        return all(failure and failure.is_misdirected for failure in failures) and not self.is_established

    def error(self, code: str, status: int | None) -> Error:
        self.abandon()
        doubt = f"the write may have been applied ({self.doubt.text}); " if self.doubt else ""
        failures = "; ".join(f"{node}: {failure.text}" for node, failure in self.failures.items())
        outcome = "unknown" if self.doubt else "not_applied"
        return Error(f"{self.method} {self.path}: {doubt}{failures}", code, outcome, status)


def _variable(name: str) -> str:
    value = os.environ.get(name)
    if value is None:
        raise KeyError(f"{name} is not set: see docs/develop/python.md")
    if not value.strip().isprintable():  # http.client would repeat the token in its error
        raise ValueError(f"{name} must be one line of text")
    return value.strip()


def _urls() -> list[str]:
    nodes = [node.strip(" /") for node in _variable("SHARDGLASS_URL").split(",")]
    return [node for node in nodes if node] or [""]
