"""One HTTP exchange with one node, on a kept connection. Follows no redirect, and never outlasts its deadline."""

from __future__ import annotations

import atexit
import base64
import functools
import io
import os
import socket
import ssl
import threading
import time
from concurrent.futures import Future, wait
from contextlib import suppress
from email.message import Message
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from typing import Any, NamedTuple, cast
from urllib.error import URLError
from urllib.parse import SplitResult, unquote, urlsplit
from urllib.request import getproxies, proxy_bypass

IDLE_SECONDS_MAX = 30  # a node closes an idle connection after 65 s
IDLE_CONNECTIONS_MAX = 1024  # per node; each thread beyond them pays for a TLS handshake per call
CONNECT_SECONDS_MAX = 15  # a connection that is too late for its request still serves the next
UPLOAD_BYTES_PER_SECOND_MIN = 64_000  # an upload shows no progress, so it is granted the time of a slow link
PROBE_SECONDS = 2  # how long a waiting request trusts a silent node


class Response(NamedTuple):
    status: int
    headers: Message
    body: bytes


class Limits(NamedTuple):
    deadline: float  # of time.monotonic()
    silence: float  # how long the node may send nothing
    wait: float = 0  # how much longer it may take to begin its response
    probes: bool = False  # whether to check meanwhile that the node is alive

    def end(self, seconds: float) -> float:
        return min(self.deadline, time.monotonic() + seconds)


def urlopen(node: str, method: str, target: str, headers: dict[str, str], body: bytes, limits: Limits) -> Response:
    """Raises URLError if nothing was sent, and another OSError or an HTTPException after that."""
    pool = _pools.get(node) or _pools.setdefault(node, _Pool(node))
    try:
        connection = pool.take(limits.end(limits.silence))
    except (OSError, HTTPException) as error:
        raise URLError(error) from error
    try:
        begins_by = limits.end(limits.silence + len(body) / UPLOAD_BYTES_PER_SECOND_MIN)
        is_whole = connection.send(method, target, headers, body, begins_by)
        reader = _Reader(pool, connection.sock, limits, min(limits.deadline, begins_by + limits.wait))
        with connection.receive(reader) as response:
            data = response.read()
    except BaseException:
        connection.close()
        pool.close_idle()  # what broke this connection has probably broken the others
        raise
    pool.heard_at = time.monotonic()
    if response.will_close or not is_whole:
        connection.close()
    else:
        pool.keep(connection)
    return Response(response.status, response.headers, data)


def _left(deadline: float) -> float:
    left = deadline - time.monotonic()
    if left <= 0:
        raise socket.timeout("timed out")
    return left


class _Connection:
    """A socket to a node, or to the proxy that the environment names for it."""

    def __init__(self, url: SplitResult) -> None:
        proxy_url = None if proxy_bypass(url.netloc) else getproxies().get(url.scheme)
        proxy = urlsplit(proxy_url if "://" in proxy_url else f"//{proxy_url}") if proxy_url else None
        address = (proxy or url).netloc.rpartition("@")[2]
        self.prefix = url.path
        self.headers: dict[str, str] = {}
        self.idle_since = 0.0
        if url.scheme == "https":
            self.http: HTTPConnection = HTTPSConnection(address, timeout=CONNECT_SECONDS_MAX, context=_tls_context())
            if proxy:
                self.http.set_tunnel(url.netloc, headers=_proxy_headers(proxy))
        else:
            self.http = HTTPConnection(address, timeout=CONNECT_SECONDS_MAX)
            if proxy:
                self.prefix, self.headers = url.geturl(), _proxy_headers(proxy)
        try:
            self.http.connect()
        except BaseException:
            self.http.close()
            raise
        self.sock: socket.socket = self.http.sock

    def send(self, method: str, target: str, headers: dict[str, str], body: bytes, deadline: float) -> bool:
        """Returns False if the other side stopped reading. Its response, such as a 413, may say why."""
        self.sock.settimeout(_left(deadline))
        try:
            self.http.request(method, self.prefix + target, body or None, {**headers, **self.headers})
        except (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
            return False
        return True

    def receive(self, reader: _Reader) -> HTTPResponse:
        def response_from(_socket: object, **options: Any) -> HTTPResponse:
            return HTTPResponse(cast(socket.socket, reader), **options)

        self.http.response_class = cast("type[HTTPResponse]", response_from)
        return self.http.getresponse()

    def is_usable(self) -> bool:
        """An idle connection has something to read only if the other side has closed it."""
        if time.monotonic() - self.idle_since > IDLE_SECONDS_MAX:
            return False
        self.sock.settimeout(0)
        try:
            self.sock.recv(1)
        except OSError as error:
            return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
        return False

    def close(self) -> None:
        self.http.close()


def _proxy_headers(proxy: SplitResult) -> dict[str, str]:
    if not proxy.username:
        return {}
    credentials = unquote(f"{proxy.username}:{proxy.password or ''}").encode()
    return {"Proxy-Authorization": f"Basic {base64.b64encode(credentials).decode()}"}


def _tls_context() -> ssl.SSLContext:
    """Loading the CAs is slow, so a context serves until their file changes."""
    paths = ssl.get_default_verify_paths()
    return _load_tls_context(paths, paths.cafile and os.stat(paths.cafile).st_mtime_ns)


@functools.lru_cache(maxsize=1)
def _load_tls_context(*_cache_key: object) -> ssl.SSLContext:
    context = ssl._create_default_https_context()  # the hook that urllib uses too (PEP 476)
    with suppress(KeyError, OSError):  # LibreSSL, as in the Python of macOS, ignores the variable
        context.load_verify_locations(os.environ["SSL_CERT_FILE"])
    return context


class _Reader(io.RawIOBase):
    """Reads a response within its limits. A socket's own timeout would start anew with every byte."""

    def __init__(self, pool: _Pool, sock: socket.socket, limits: Limits, begins_by: float) -> None:
        self.pool, self.sock, self.limits, self.due = pool, sock, limits, begins_by
        self.open_file = sock.makefile("rb", buffering=0)  # keeps the socket open after `Connection: close`

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while True:
            self.sock.settimeout(min(_left(self.due), PROBE_SECONDS))
            try:
                count = self.sock.recv_into(buffer)
            except socket.timeout:
                if self.limits.probes and time.monotonic() - self.pool.heard_at >= PROBE_SECONDS:
                    self.probe()
                continue
            self.due = self.limits.end(self.limits.silence)
            return count

    def probe(self) -> None:
        """A waiting request is rightly silent, but a live node answers /healthz at once."""
        try:
            urlopen(self.pool.node, "GET", "/healthz", {}, b"", Limits(self.due, self.limits.silence))
        except URLError as error:
            # A node that refuses new connections may still finish this request. Else it is about to close it.
            if isinstance(error.reason, socket.timeout):
                raise error.reason from None

    def close(self) -> None:
        self.open_file.close()
        super().close()


class _Pool:
    """The idle connections to one node. A list's append and pop are atomic, so it needs no lock."""

    def __init__(self, node: str) -> None:
        self.node = node
        self.heard_at = 0.0
        self.idle: list[_Connection] = []

    def take(self, deadline: float) -> _Connection:
        with suppress(IndexError):
            while not (connection := self.idle.pop()).is_usable():
                connection.close()
            return connection
        # In a thread, since nothing else bounds a name lookup.
        opening: Future[_Connection] = Future()
        try:
            threading.Thread(target=self.open, args=[opening], name="shardglass connect", daemon=True).start()
        except RuntimeError:  # the interpreter is exiting
            self.open(opening)
        if not wait([opening], deadline - time.monotonic()).done:
            opening.add_done_callback(self.keep_late)
            raise socket.timeout("the connection attempt timed out")
        return opening.result()

    def open(self, opening: Future[_Connection]) -> None:
        try:
            opening.set_result(_Connection(urlsplit(self.node)))
        except Exception as error:
            opening.set_exception(error)

    def keep_late(self, opening: Future[_Connection]) -> None:
        if opening.exception() is None:
            self.keep(opening.result())

    def keep(self, connection: _Connection) -> None:
        connection.idle_since = time.monotonic()
        if len(self.idle) < IDLE_CONNECTIONS_MAX:
            self.idle.append(connection)
        else:
            connection.close()

    def close_idle(self) -> None:
        with suppress(IndexError):
            while True:
                self.idle.pop().close()


_pools: dict[str, _Pool] = {}


@atexit.register
def _close_all() -> None:
    for pool in list(_pools.values()):
        pool.close_idle()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_all)  # or parent and child would read each other's responses
