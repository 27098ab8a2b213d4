"""A Shardglass client to copy into your program. docs/develop/python.md explains it."""

import json, math, os, random, threading, time, uuid
from contextlib import contextmanager, suppress
from http.client import HTTPException
from urllib.error import HTTPError
from urllib.parse import quote, urlencode
from urllib.request import Request, urlopen


def request(method, path, body=None, headers={}, expect=(), within=30, **query):
    """Returns (status, ETag, body). Raises OSError unless the status is 2xx or in `expect`."""
    nodes = os.environ["SHARDGLASS_URL"].split(",")
    token = os.environ["SHARDGLASS_TOKEN"].strip()
    # All attempts share one Idempotency-Key, so a write is applied at most once.
    headers = {"Authorization": f"Bearer {token}", "Idempotency-Key": str(uuid.uuid4()), **headers}
    wait = query.get("wait", 0)
    deadline = time.monotonic() + wait + within
    while (left := deadline - time.monotonic()) > 0:
        url = f"{nodes[0].strip(' /')}/v1/{quote(path)}?{urlencode(query)}"
        try:
            try:
                response = urlopen(Request(url, body, headers, method=method), timeout=min(left, wait + 3))
            except HTTPError as error:
                response = error
            with response:
                status, data = response.status, response.read()
            if status < 300 or status in expect:
                return status, response.headers["ETag"], data
            failure = f"{status} {data.decode(errors='replace')}"
            if status < 500 and status not in (408, 429):
                break
        except (OSError, HTTPException) as error:
            failure = error
        nodes.append(nodes.pop(0))
        time.sleep(random.uniform(0.05, 0.25))
    raise OSError(f"{method} {path}: {failure}")


def get(key):
    """Returns the value as bytes, or None if the key is absent."""
    status, _, value = request("GET", "kv", expect=[404], key=key)
    return None if status == 404 else value


def put(key, value, **options):
    request("PUT", "kv", value.encode() if isinstance(value, str) else value, key=key, **options)


def watch(key):
    """Yields the value, or None for an absent key: at once, and after each change."""
    known = {}
    while True:
        status, etag, value = request("GET", "kv", None, known, [304, 404], math.inf, key=key, wait=30)
        known = {"If-None-Match": etag}
        if status != 304:
            yield None if status == 404 else value


@contextmanager
def lock(name, ttl=20, wait=300):
    """Yields the fencing token, and an Event that is set once the lock may be lost."""
    held, lost = {"If-Match": request("POST", "locks", key=name, ttl=ttl, wait=wait)[1]}, threading.Event()
    renew = lambda: request("PUT", "locks", None, held, within=ttl / 4, key=name, ttl=ttl)
    def keep_alive():
        with suppress(OSError):
            while not lost.wait(ttl / 4): renew()
        lost.set()
    try:
        threading.Thread(target=keep_alive, daemon=True).start()
        yield json.loads(renew()[2])["version"], lost  # renew first: the grant may have been delayed
    finally:
        lost.set()
        request("DELETE", "locks", None, held, key=name)


def register(key, address, stop, ttl=10):
    """Keeps `key` alive until the Event `stop` is set, and writes it again if it has expired."""
    put(key, address, ttl=ttl)
    while not stop.wait(ttl / 3):
        if request("POST", "touch", expect=[404], within=math.inf, key=key, ttl=ttl)[0] == 404:
            put(key, address, within=math.inf, ttl=ttl)
    request("DELETE", "kv", expect=[404], key=key)


def discover(prefix):
    """Yields {key: address} of the keys under `prefix`: at once, and after each change."""
    found, shown, cursor = {}, None, ""
    while True:
        page = json.loads(request("GET", "changes", within=math.inf, prefix=prefix, after=cursor, wait=30)[2])
        found, cursor = {} if page["reset"] else found, page["cursor"]
        for change in page["changes"]:
            if change.get("deleted"):
                found.pop(change["key"], None)
            else:
                found[change["key"]] = change["value"]
        if page["current"] and found != shown:
            yield (shown := dict(found))
