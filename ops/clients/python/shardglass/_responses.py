"""Says what one attempt means. Whatever responds at an address need not be a node."""

from __future__ import annotations

import json
import os
import re
import socket
import ssl
from http.client import InvalidURL
from typing import Any, Container, NamedTuple
from urllib.error import URLError

from ._connections import Response

KEY_ROUTES = ("kv", "touch", "add", "puthash")
PROBLEM_PREFIX = "urn:shardglass:"
JSON_MEMBERS = {"atomic": "slot", "batch": "results", "changes": "cursor", "keys": "next"}  # one that is never missing
VERSION_TAG = re.compile(r'(?:W/)?"(\d+)(?:-(?:gzip|br|deflate|zstd))?"')  # as a compressing proxy leaves it
SHOWN_BYTES_MAX = 1000


class Failure(NamedTuple):
    code: str
    text: str
    status: int | None = None
    may_have_run: bool = False
    is_final: bool = False  # any other node would say the same
    is_misdirected: bool = False  # the address leads to no node that can be trusted
    pause: float = 0  # the shortest, in seconds, before the next attempt


def version_in(response: Response) -> int | None:
    match = VERSION_TAG.fullmatch(response.headers.get("ETag", ""))
    return int(match[1]) if match else None


def failure_of_error(error: Exception) -> Failure:
    cause = error.reason if isinstance(error, URLError) else error
    is_sent = not isinstance(error, URLError)
    if isinstance(cause, InvalidURL):
        return Failure("bad-request", str(cause), is_misdirected=True)
    # A connection that merely breaks during its handshake raises a subclass of SSLError.
    if not is_sent and type(cause) in (ssl.SSLError, ssl.SSLCertVerificationError):
        ca_file = os.environ.get("SSL_CERT_FILE")
        hint = f"; SSL_CERT_FILE is {ca_file}, which does not exist" if ca_file and not os.path.isfile(ca_file) else ""
        return Failure("tls", f"{cause}{hint}", is_misdirected=True)
    code = "timeout" if isinstance(cause, socket.timeout) else "unreachable"
    return Failure(code, str(cause) or repr(cause), may_have_run=is_sent)


def failure_of_response(method: str, route: str, response: Response, expect: Container[int]) -> Failure | None:
    """Returns None for a response that the caller gets."""
    status = response.status
    is_success = status < 300 or status == 304
    if is_success and _is_from_node(method, route, response):
        return None if status < 300 or status in expect else Failure("http-304", "304", status, is_final=True)
    text = f"{status} {response.body[:SHOWN_BYTES_MAX].decode(errors='replace')}"
    if is_success:
        return Failure("bad-answer", f"not a node's response: {text}", status, may_have_run=True, is_misdirected=True)

    problem = _json_object(response.body)
    is_problem = str(problem.get("type")).startswith(PROBLEM_PREFIX)
    code = problem["type"][len(PROBLEM_PREFIX) :] if is_problem else f"http-{status}"
    if method == "HEAD" and status == 404 and "Shardglass-Shard" in response.headers:
        code = "no-such-key"
    # A caller takes an expected 404 for an absent key, and a 412 for a failed condition.
    is_misleading = status == 404 and route in KEY_ROUTES and code != "no-such-key"
    is_misleading |= status in (404, 412) and method != "HEAD" and not is_problem
    if status in expect and not is_misleading:
        return None
    if code == "tls-required":
        return Failure("tls", text, status, is_misdirected=True)
    if status < 400:
        text = f"{status} to {response.headers.get('Location')}: redirects are not followed"
    is_rejection = status < 500 and status not in (408, 499)  # proxies send these two when they stop waiting
    may_have_run = problem.get("outcome", "not_applied" if is_rejection else "unknown") != "not_applied"
    if status in (408, 421, 429) or (status >= 500 and code != "disk-full"):
        return Failure(code, text, status, may_have_run, pause=_pause(response, problem))
    is_final = is_problem and code != "not-found"
    return Failure(code, text, status, may_have_run, is_final, is_misdirected=not is_final)


def _is_from_node(method: str, route: str, response: Response) -> bool:
    if route in KEY_ROUTES:
        return response.status == 204 if method == "DELETE" else version_in(response) is not None
    media_type = response.headers.get_content_type()
    if route == "locks" and method in ("POST", "PUT"):
        return "version" in _json_object(response.body)
    if route in JSON_MEMBERS and method != "HEAD" and media_type != "application/x-ndjson":
        return media_type.startswith("application/vnd.") or JSON_MEMBERS[route] in _json_object(response.body)
    return media_type != "text/html"


def _json_object(body: bytes) -> dict[str, Any]:
    try:
        value = json.loads(body)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}


def _pause(response: Response, problem: dict[str, Any]) -> float:
    """Only overload makes a client hold back. After another 503, the next node may serve at once."""
    if isinstance(milliseconds := problem.get("retryAfterMs"), int):
        return milliseconds / 1000
    return 1 if response.status == 429 else 0
