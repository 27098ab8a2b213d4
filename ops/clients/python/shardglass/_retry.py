"""A request through all its attempts: which node is next, how long it may take, and when to give up."""

from __future__ import annotations

import json
import logging
import os
import random
import time
import uuid
from dataclasses import dataclass, field
from http.client import HTTPException
from typing import IO, Any, Container, Iterable, Mapping, Union
from urllib.parse import quote, urlencode, urlsplit

import shardglass

from ._connections import Limits, Response
from ._errors import Error
from ._responses import KEY_ROUTES, Failure, failure_of_error, failure_of_response
from ._traces import trace_headers

Body = Union[bytes, bytearray, memoryview, str, IO[bytes], IO[str], Iterable[bytes], None]

SILENCE_SECONDS = 2.0  # doubles after each timeout: if all nodes are slow, quick retries make them slower
SILENCE_SECONDS_MAX = 12.0
BACKOFF_SECONDS_MIN = 0.02
BACKOFF_SECONDS_MAX = 0.25  # an election takes under a second
ATTEMPT_SECONDS_MIN = 0.01  # a shorter attempt would only turn not_applied into unknown
STORED_RESULTS = ("no-such-key", "condition-failed", "given-up")  # these speak for all attempts under one key
REPAIRABLE_STATUSES = (409, 410, 507)  # such as a lost shard: a watch or a renewal waits for the operator
TIMED_ROUTES = (*KEY_ROUTES, "locks", "atomic")  # the others would return less in less time

log = logging.getLogger("shardglass")
_failed_at: dict[str, float] = {}  # by node, of time.monotonic()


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
    silence: float = SILENCE_SECONDS
    is_established: bool = False  # these addresses have served the caller, so a wrong response is an outage
    failures: dict[str, Failure] = field(default_factory=dict)  # the last at each node
    doubt: Failure | None = None  # the first attempt that may have been applied

    def run(self) -> Response:
        wait = self.query.get("wait") or 0
        if isinstance(wait, str):
            raise TypeError(f"wait must be a number of seconds, not {wait!r}")
        nodes, body = _nodes(), bytes_of(self.body)
        own = {name.title(): value for name, value in (self.headers or {}).items()}
        # All attempts share one Idempotency-Key, so a write is applied at most once.
        headers = {"Authorization": f"Bearer {_variable('SHARDGLASS_TOKEN')}", "Idempotency-Key": str(uuid.uuid4())}
        if "Traceparent" not in own:
            headers.update(trace_headers())
        if body:  # routes that take a raw value ignore the type
            headers["Content-Type"] = "application/json"
        wait_ends = time.monotonic() + wait
        deadline, backoff = wait_ends + self.within, BACKOFF_SECONDS_MIN
        while True:
            # The first node that has never failed, or else the one that failed longest ago.
            node = min(nodes, key=lambda node: _failed_at.get(node, 0))
            wait = max(0, wait_ends - time.monotonic())
            limits = Limits(deadline, self.silence, wait, probes=wait > 0 and len(nodes) > 1)
            result = self.attempt(node, {**headers, **self.timeout_header(limits), **own}, body, limits)
            if isinstance(result, Response):
                return result
            failure = result
            self.record(node, failure)
            if failure.code == "given-up":  # aborted for good: its key would only replay that
                if "Idempotency-Key" in own:
                    raise self.error(failure.code, failure)
                headers["Idempotency-Key"] = str(uuid.uuid4())
            if self.is_final(failure) or self.is_misdirected_at(nodes):
                raise self.error(failure.code, failure)
            pause = max(failure.pause, backoff) * random.uniform(1, 1.5)
            backoff = min(2 * backoff, BACKOFF_SECONDS_MAX)
            if time.monotonic() + pause + ATTEMPT_SECONDS_MIN > deadline:
                raise self.error("timeout", failure)
            time.sleep(pause)

    @property
    def route(self) -> str:
        return self.path.partition("/")[0]

    def timeout_header(self, limits: Limits) -> dict[str, str]:
        """Makes the node give up first, so that its response can state the outcome."""
        if limits.wait > 0 or self.route not in TIMED_ROUTES:
            return {}
        seconds = 0.9 * (limits.end(limits.silence) - time.monotonic())
        return {"Shardglass-Timeout-Ms": str(max(1, int(seconds * 1000)))}

    def attempt(self, node: str, headers: dict[str, str], body: bytes, limits: Limits) -> Response | Failure:
        if not _is_url(node):
            return Failure("bad-request", "SHARDGLASS_URL takes http:// and https:// URLs", is_misdirected=True)
        query = {**self.query, "wait": f"{limits.wait * 1000:.0f}ms"} if self.query.get("wait") else self.query
        given = {name: json.dumps(v) if isinstance(v, bool) else v for name, v in query.items() if v is not None}
        target = f"/v1/{quote(self.path)}?{urlencode(given)}"
        try:
            response = shardglass.urlopen(node, self.method, target, headers, body, limits)
        except (OSError, HTTPException) as error:
            return failure_of_error(error)
        return failure_of_response(self.method, self.route, response, self.expect) or response

    def record(self, node: str, failure: Failure) -> None:
        if failure.code in STORED_RESULTS:
            self.doubt = None
        elif failure.may_have_run and self.method not in ("GET", "HEAD"):
            self.doubt = self.doubt or failure
        if failure.code == "timeout":
            self.silence = min(2 * self.silence, SILENCE_SECONDS_MAX)
        if not self.is_final(failure):
            _failed_at[node] = time.monotonic()
            if node not in self.failures:
                log.warning("%s %s at %s: %s", self.method, self.path, node, failure.text)
        self.failures[node] = failure

    def is_final(self, failure: Failure) -> bool:
        return failure.is_final and not (self.is_established and failure.status in REPAIRABLE_STATUSES)

    def is_misdirected_at(self, nodes: list[str]) -> bool:
        is_everywhere = all(node in self.failures and self.failures[node].is_misdirected for node in nodes)
        return is_everywhere and not self.is_established

    def error(self, code: str, last: Failure) -> Error:
        doubt = f"the write may have been applied ({self.doubt.text}); " if self.doubt else ""
        failures = "; ".join(f"{node}: {failure.text}" for node, failure in self.failures.items())
        outcome = "unknown" if self.doubt else "not_applied"
        return Error(f"{self.method} {self.path}: {doubt}{failures}", code, outcome, last.status)


def _variable(name: str) -> str:
    value = os.environ.get(name)
    if value is None:
        raise KeyError(f"{name} is not set: see docs/develop/python.md")
    if not value.strip().isprintable():  # http.client would repeat the token in its error
        raise ValueError(f"{name} must be one line of text")
    return value.strip()


def _nodes() -> list[str]:
    nodes = [node.strip(" /") for node in _variable("SHARDGLASS_URL").split(",")]
    return [node for node in nodes if node] or [""]


def _is_url(node: str) -> bool:
    try:
        url = urlsplit(node)
        return url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0 and " " not in node
    except ValueError:
        return False
