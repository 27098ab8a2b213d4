"""Follows a key or a prefix by long polls, which are retried for as long as an outage lasts."""

from __future__ import annotations

import json
import math
from typing import Iterator

from ._keys import value_in
from ._responses import version_in
from ._retry import Call

WAIT_SECONDS = 30
CURSOR_IN_URL_MAX = 4000  # proxies allow a URL of 8 KB


def watch(key: str) -> Iterator[bytes | None]:
    """Yields the value, or None for an absent key: at once, and after each change."""
    known: dict[str, str] = {}
    while True:
        query = {"key": key, "wait": WAIT_SECONDS if known else None}
        response = Call("GET", "kv", query, None, known, [304, 404], math.inf, is_established=bool(known)).run()
        known = {"If-None-Match": f'"{version_in(response) or 0}"'}
        if response.status != 304:
            yield None if response.status == 404 else response.body


def discover(prefix: str) -> Iterator[dict[str, str]]:
    """Yields {key: address} of the keys under `prefix`: at once, and after each change."""
    found: dict[str, str] = {}
    shown, cursor = None, ""
    while True:
        query = {"prefix": prefix, "wait": WAIT_SECONDS}
        if len(cursor) > CURSOR_IN_URL_MAX:
            call = Call("POST", "changes", query, cursor, within=math.inf, is_established=True)
        else:
            call = Call("GET", "changes", {**query, "after": cursor}, within=math.inf, is_established=bool(cursor))
        page = json.loads(call.run().body)
        found, cursor = {} if page["reset"] else found, page["cursor"]
        for change in page["changes"]:
            value = value_in(change)
            if value is None:
                found.pop(change["key"], None)
            else:
                found[change["key"]] = value.decode(errors="surrogateescape")
        if page["current"] and found != shown:
            shown = dict(found)
            yield dict(found)
