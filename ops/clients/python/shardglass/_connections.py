"""A kept connection to a node, which carries one HTTP exchange at a time and follows no redirect."""

from __future__ import annotations

import base64
import functools
import os
import socket
import ssl
import time
from contextlib import suppress
from email.message import Message
from http.client import HTTPConnection, HTTPSConnection, IncompleteRead, InvalidURL
from typing import Callable, NamedTuple
from urllib.parse import SplitResult, unquote, urlsplit
from urllib.request import getproxies, proxy_bypass

IDLE_SECONDS_MAX = 30  # a node closes an idle connection after 65 s
CHUNK_BYTES = 1 << 18


class Response(NamedTuple):
    status: int
    headers: Message
    body: bytes


class Connection:
    """A socket to a node, or to the proxy that the environment names for it."""

    def __init__(self, node: str, timeout: float) -> None:
        if not _is_url(node):
            raise InvalidURL("SHARDGLASS_URL takes http:// and https:// URLs")
        url = urlsplit(node)
        proxy_url = None if proxy_bypass(url.netloc) else getproxies().get(url.scheme)
        proxy = urlsplit(proxy_url if "://" in proxy_url else f"//{proxy_url}") if proxy_url else None
        address = (proxy or url).netloc.rpartition("@")[2]
        self.prefix = url.path
        self.headers: dict[str, str] = {}
        self.idle_since, self.is_reusable = 0.0, True
        if url.scheme == "https":
            self.http: HTTPConnection = HTTPSConnection(address, timeout=timeout, context=_tls_context())
            if proxy:
                self.http.set_tunnel(url.netloc, headers=_proxy_headers(proxy))
        else:
            self.http = HTTPConnection(address, timeout=timeout)
            if proxy:
                self.prefix, self.headers = url.geturl(), _proxy_headers(proxy)
        try:
            self.http.connect()
        except BaseException:
            self.http.close()
            raise
        self.sock: socket.socket = self.http.sock

    def exchange(
        self,
        method: str,
        target: str,
        headers: dict[str, str],
        body: bytes,
        timeout: float | None,
        on_progress: Callable[[], None],
    ) -> Response:
        self.sock.settimeout(timeout)
        self.is_reusable, is_whole, chunks = False, True, []
        try:
            self.http.request(method, self.prefix + target, body or None, {**headers, **self.headers})
        except (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
            is_whole = False  # the other side stopped reading; its response, such as a 413, may say why
        with self.http.getresponse() as response:
            while chunk := response.read1(CHUNK_BYTES):
                chunks.append(chunk)
                on_progress()
            if response.length:
                raise IncompleteRead(b"".join(chunks), response.length)
        self.is_reusable = is_whole and not response.will_close
        return Response(response.status, response.headers, b"".join(chunks))

    def interrupt(self) -> None:
        """Ends the exchange of another thread. The method of a TLS socket would take its state from that thread."""
        with suppress(OSError):
            socket.socket.shutdown(self.sock, socket.SHUT_RDWR)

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


def _is_url(node: str) -> bool:
    try:
        url = urlsplit(node)
        return url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0 and " " not in node
    except ValueError:
        return False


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
