"""Reads, writes and lists of keys."""

from __future__ import annotations

import base64
import json
from typing import Any, Container, Iterator, Mapping, NamedTuple

from ._connections import Response
from ._responses import version_in
from ._retry import Body, Call


class Entry(NamedTuple):
    key: str
    value: bytes | None  # None in a list without values
    version: int
    ttl: float | None  # the seconds that remain, if the key expires


def get(key: str, **options: Any) -> bytes | None:
    """Returns the value, or None if the key is absent."""
    entry = get_entry(key, **options)
    return None if entry is None else entry.value


def get_entry(key: str, **options: Any) -> Entry | None:
    """Returns the value with its version and TTL, or None if the key is absent."""
    response = _send("GET", key, None, None, [404], **options)
    if response.status == 404:
        return None
    ttl = response.headers["Shardglass-TTL"]
    return Entry(key, response.body, version_in(response) or 0, None if ttl is None else float(ttl))


def put(key: str, value: Body, **options: Any) -> int:
    """Returns the key's new version."""
    return version_in(_send("PUT", key, value, None, (), **options)) or 0


def compare_and_set(key: str, version: int, value: Body, **options: Any) -> int | None:
    """Writes only if the key has `version`; 0 stands for absent. Returns the new version, or else None."""
    response = _send("PUT", key, value, if_match(version), [412], **options)
    return None if response.status == 412 else version_in(response)


def delete(key: str, version: int | None = None, **options: Any) -> bool:
    """Returns False if the key was absent, or does not have the given `version`."""
    condition = None if version is None else if_match(version)
    return _send("DELETE", key, None, condition, [404, 412], **options).status == 204


def list_page(
    prefix: str = "", after: str | None = None, within: float = 30, **query: Any
) -> tuple[list[Entry], str | None]:
    """Returns one page of keys, and the `after` of the next page, which is None at the end."""
    if query.get("count"):
        raise TypeError('a count lists no keys: use request("GET", "keys", prefix=…, count=True)')
    query = {"prefix": prefix or None, "after": after, "from": query.pop("from_", None), **query}
    page = json.loads(Call("GET", "keys", query, within=within).run().body)
    entries = [Entry(one["key"], value_in(one), one["version"], one.get("ttl")) for one in page["keys"]]
    return entries, page["next"]


def list_keys(prefix: str = "", after: str | None = None, **query: Any) -> Iterator[Entry]:
    """Yields all keys with the prefix, in byte order. Fetches each page when it is needed."""
    while True:
        entries, after = list_page(prefix, after, **query)
        yield from entries
        if after is None:
            return


def value_in(entry: Mapping[str, Any]) -> bytes | None:
    """A value in JSON is text, or {"base64": …} if it is not UTF-8."""
    value = entry.get("value")
    if value is None:
        return None
    return value.encode() if isinstance(value, str) else base64.b64decode(value["base64"])


def if_match(version: int) -> dict[str, str]:
    if isinstance(version, bool) or not isinstance(version, int):
        raise TypeError(f"a version must be an int, not {type(version).__name__}")
    return {"If-Match": f'"{version}"'}


def _send(
    method: str,
    key: str,
    body: Body,
    condition: Mapping[str, str] | None,
    statuses: Container[int],
    /,
    headers: Mapping[str, str] | None = None,
    expect: Container[int] = (),
    within: float = 30,
    **query: Any,
) -> Response:
    if method == "PUT" and body is None:
        raise TypeError('a value must be bytes, text or a file, not None: an empty value is b""')
    headers = {**(headers or {}), **(condition or {})}
    return Call(method, "kv", {"key": key, **query}, body, headers, statuses or expect, within).run()
