"""A Shardglass client to copy into your program. docs/develop/python.md explains it."""

import base64, json, logging, math, os, random, ssl, threading, time, uuid
from contextlib import contextmanager, suppress
from http.client import HTTPException
from urllib.error import HTTPError, URLError
from urllib.parse import quote, urlencode
from urllib.request import Request, urlopen


def request(method, path, body=None, headers={}, expect=(), within=30, **query):
    """Returns (status, ETag, body). Raises OSError unless the status is 2xx or in `expect`."""
    nodes = os.environ["SHARDGLASS_URL"].split(",")
    token = os.environ["SHARDGLASS_TOKEN"].strip()
    # All attempts share one Idempotency-Key, so a write is applied at most once.
    headers = {"Authorization": f"Bearer {token}", "Idempotency-Key": str(uuid.uuid4()), **headers}
    if body:  # routes that take a raw value ignore the type
        headers = {"Content-Type": "application/json", **headers}
    query = {k: json.dumps(v) if isinstance(v, bool) else v for k, v in query.items() if v is not None}
    wait = query.get("wait", 0)
    if isinstance(wait, str):
        raise TypeError(f"wait must be a number of seconds, not {wait!r}")
    failures, untrusted, doubt = {}, set(), ""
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
            final = status < 500 and status not in (408, 429)
            unknown = b'"outcome":"unknown"' in data or not (final or status == 429 or b'"not_applied"' in data)
        except (OSError, HTTPException) as error:
            failure = error.reason if isinstance(error, URLError) else error
            if isinstance(failure, ssl.SSLCertVerificationError):
                untrusted.add(nodes[0])
            final = untrusted == set(nodes)
            unknown = not isinstance(failure, (ConnectionRefusedError, ssl.SSLCertVerificationError))
        if unknown and method != "GET":
            doubt = doubt or f"the write may have been applied ({failure}); "
        if not final and nodes[0] not in failures:
            logging.getLogger(__name__).warning("%s %s at %s: %s; retrying", method, path, nodes[0], failure)
        failures[nodes[0]] = f"{nodes[0]}: {failure}"
        if final:
            break
        nodes.append(nodes.pop(0))
        time.sleep(random.uniform(0.05, 0.25))
    raise OSError(f"{method} {path}: {doubt}{'; '.join(failures.values())}")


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
    """Yields the fencing token, and the time.monotonic() by which the work must end."""
    held = {"If-Match": request("POST", "locks", key=name, ttl=ttl, wait=wait)[1]}
    try:
        deadline = time.monotonic() + ttl  # counted from a renewal: the grant may have been delayed
        _, _, lease = request("PUT", "locks", None, held, within=ttl / 4, key=name, ttl=ttl)
        yield json.loads(lease)["version"], deadline
    finally:
        request("DELETE", "locks", None, held, key=name)


@contextmanager
def renewed_lock(name, ttl=20, wait=300):
    """Yields the fencing token, and an Event that is set once the lock may be lost."""
    with lock(name, ttl, wait) as (fencing_token, _):
        held, lost = {"If-Match": f'"{fencing_token}"'}, threading.Event()
        def keep_alive():
            with suppress(OSError):
                while not lost.wait(ttl / 4):
                    request("PUT", "locks", None, held, within=ttl / 4, key=name, ttl=ttl)
            lost.set()
        threading.Thread(target=keep_alive, daemon=True).start()
        try:
            yield fencing_token, lost
        finally:
            lost.set()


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
            elif isinstance(value := change["value"], str):
                found[change["key"]] = value
            else:  # not UTF-8
                found[change["key"]] = base64.b64decode(value["base64"]).decode(errors="surrogateescape")
        if page["current"] and found != shown:
            yield (shown := dict(found))
