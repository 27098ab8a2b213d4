"""Tests against `shardglass dev`, which must be on the PATH: python3 -m unittest"""

import io
import json
import os
import socket
import ssl
import subprocess
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock, patch
from urllib.error import URLError
from urllib.parse import urlsplit

import shardglass
from shardglass import discover, get, lock, put, register, renewed_lock, request, watch


def setUpModule():
    global cluster
    command = ["shardglass", "dev", "--json", "--until-stdin-closes"]
    cluster = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    ready = json.loads(cluster.stdout.readline())
    os.environ.update(SHARDGLASS_URL=ready["url"], SHARDGLASS_TOKEN=ready["token"])


def tearDownModule():
    cluster.communicate()  # closes its standard input, and waits


class Client(unittest.TestCase):
    def test_any_key_and_value_are_read_back(self):
        for key, value in [("a", b""), ("../a b+c?é%2F#", b"\x00\xff")]:
            self.assertIsNone(get(key))
            put(key, value)
            self.assertEqual(get(key), value)

    def test_a_call_carries_the_given_or_the_active_trace_context(self):
        def sent():
            with patch("shardglass.urlopen", wraps=shardglass.urlopen) as urlopen:
                put("traced", "x")
            headers = urlopen.call_args[0][3]
            return headers.get("Traceparent"), headers.get("Tracestate")

        given, api = f"00-{'a' * 32}-{'b' * 16}-01", Mock()
        span = api.get_current_span().get_span_context()
        span.configure_mock(trace_id=1, span_id=2, trace_flags=1, **{"trace_state.to_header.return_value": ""})
        self.assertEqual(sent(), (None, None))
        with patch.dict("sys.modules", {"opentelemetry.trace": api}):
            with shardglass.trace_context(given, "a=b"):
                self.assertEqual(sent(), (given, "a=b"))
            for ignored in [None, given + "\n", given[:-1] + "0"]:
                with shardglass.trace_context(ignored):
                    self.assertEqual(sent(), (None, None))
            self.assertEqual(sent(), (f"00-{1:032}-{2:016}-01", None))

    def test_a_rejection_names_its_cause(self):
        with self.assertRaisesRegex(OSError, "400 .*bad-request"):
            put("a", "b", ttl="soon")

    def test_a_mistaken_argument_is_named(self):
        for call, cause in [
            (lambda: put("none", None), "not None"),
            (lambda: shardglass.list_page(count=True), "a count lists no keys"),
            (lambda: lock("typo", ttl="10s").__enter__(), "ttl must be a number"),
            (lambda: renewed_lock("typo", wait=None).__enter__(), "wait must be a number"),
        ]:
            self.assertRaisesRegex(TypeError, cause, call)

    def test_a_forked_child_neither_holds_nor_releases_a_lock(self):
        with renewed_lock("forked", ttl=600) as (_, lost):
            child = os.fork()
            is_lost = lost.is_set()
            if child != 0:
                self.assertEqual((os.waitpid(child, 0)[1], is_lost), (0, False))
                self.assertIsNotNone(get("forked"))
        if child == 0:
            os._exit(0 if is_lost else 1)

    def test_a_write_whose_response_is_lost_is_applied_once(self):
        url = os.environ["SHARDGLASS_URL"]

        def drop_response():
            with proxy.accept()[0] as client, socket.create_connection(urlsplit(url).netloc.split(":")) as node:
                node.sendall(client.recv(65536))
                return node.recv(12)

        with socket.create_server(("127.0.0.1", 0)) as proxy, ThreadPoolExecutor() as pool:
            dropped = pool.submit(drop_response)
            with patch.dict(os.environ, SHARDGLASS_URL=f"http://127.0.0.1:{proxy.getsockname()[1]},{url}"):
                request("POST", "add", key="visits")
        self.assertEqual((dropped.result(), get("visits")), (b"HTTP/1.1 200", b"1"))

    def test_json_bodies_and_any_parameters_are_sent(self):
        ops = [{"op": "put", "key": key, "value": ""} for key in ["list/a", "list/b"]]
        request("POST", "atomic", json.dumps({"ops": ops}).encode())
        put("list/a", "not JSON", keepTtl=True)
        self.assertRegex(request("GET", "keys", prefix="list/", reverse=True, after=None)[2], b"list/b.*list/a")
        with self.assertRaisesRegex(TypeError, "number of seconds"):
            request("GET", "kv", key="a", wait="1s")

    def test_an_untrusted_certificate_ends_a_watch(self):
        with patch("shardglass.urlopen", side_effect=[URLError(ssl.SSLCertVerificationError("wrong CA"))]):
            self.assertRaisesRegex(OSError, "wrong CA", next, watch("a"))

    def test_a_failed_write_says_whether_it_may_have_been_applied(self):
        for first, unknown in [(ConnectionResetError(), True), (URLError(ConnectionRefusedError()), False)]:
            with patch("shardglass.urlopen", side_effect=[first, URLError(ssl.SSLCertVerificationError())]):
                with self.assertLogs("shardglass"), self.assertRaises(OSError) as raised:
                    put("a", "b")
            self.assertEqual("the write may have been applied" in str(raised.exception), unknown)

    def test_an_address_need_not_be_utf8(self):
        put("raw/1", b"\xff")
        self.assertEqual(next(discover("raw/")), {"raw/1": "\udcff"})

    def test_a_setting_is_followed_from_absent_to_deleted(self):
        colours = watch("colour")
        self.assertIsNone(next(colours))
        threading.Timer(0.1, put, ["colour", "blue"]).start()
        self.assertEqual(next(colours), b"blue")
        request("DELETE", "kv", key="colour")
        self.assertIsNone(next(colours))

    def test_a_lock_has_one_holder_at_a_time(self):
        def work(_):
            with lock("jobs/nightly report") as (fencing_token, deadline):
                self.assertLess(deadline, time.monotonic() + 20)
                put("turns", json.dumps(json.loads(get("turns") or "[]") + [fencing_token]))
                return fencing_token

        with ThreadPoolExecutor(5) as pool:
            tokens = set(pool.map(work, range(5)))
        self.assertEqual(json.loads(get("turns")), sorted(tokens))

    def test_a_lock_is_renewed_and_its_loss_is_reported(self):
        def remaining():
            return json.loads(request("GET", "locks/leader")[2])["holder"]["ttl"]

        with renewed_lock("leader", ttl=16) as (_, lost):
            before = remaining()
            while (now := remaining()) <= before + 1:  # until a renewal adds to the TTL
                before = now
                self.assertFalse(lost.wait(0.05))
            request("DELETE", "kv", key="leader")
            self.assertTrue(lost.wait(60))

    def test_an_instance_is_found_until_it_stops(self):
        instances, stop = discover("web/"), threading.Event()
        self.assertEqual(next(instances), {})
        thread = threading.Thread(target=register, args=["web/1", "a:80", stop, 3], daemon=True)
        thread.start()
        self.assertIn({"web/1": "a:80"}, instances)
        request("DELETE", "kv", expect=[404], key="web/1")  # as if it had expired
        self.assertIn(b"a:80", watch("web/1"))
        stop.set()
        thread.join()
        self.assertIsNone(get("web/1"))
        self.assertIn({}, instances)

    def test_a_write_or_delete_with_a_version_needs_that_version(self):
        first = shardglass.compare_and_set("cas", 0, "a", ttl=600)
        self.assertIsNone(shardglass.compare_and_set("cas", 0, "b"))
        entry = shardglass.get_entry("cas")
        self.assertEqual((entry.value, entry.version, 0 < entry.ttl <= 600), (b"a", first, True))
        second = shardglass.compare_and_set("cas", first, "c")
        self.assertEqual(shardglass.get_entry("cas"), ("cas", b"c", second, None))
        self.assertEqual([shardglass.delete("cas", version) for version in (first, second, None)], [False, True, False])
        self.assertRaises(TypeError, shardglass.compare_and_set, "cas", None, "d")

    def test_a_list_goes_through_all_its_pages(self):
        values = {"pages/a": b"", "pages/b +": "é".encode(), "pages/c": b"\xff", "pages/d": b"4", "pages/e": b"5"}
        entries = [(key, value, put(key, value), None) for key, value in values.items()]
        self.assertEqual(list(shardglass.list_keys("pages/", limit=2, values=True)), entries)
        page, after = shardglass.list_page("pages/", limit=2, reverse=True, from_="pages/c")
        self.assertEqual([(entry.key, entry.value) for entry in page], [("pages/e", None), ("pages/d", None)])
        self.assertEqual([entry.key for entry in shardglass.list_keys("pages/", after, reverse=True)][0], "pages/c")

    def test_a_value_is_bytes_text_a_file_or_chunks(self):
        for value in [bytearray(b"ab"), memoryview(b"ab"), "ab", io.BytesIO(b"ab"), io.StringIO("ab"), [b"a", b"b"]]:
            put("forms", value)
            self.assertEqual(get("forms"), b"ab")
        for value in [2, {}, {"a": 1}, ["a"]]:
            self.assertRaises(TypeError, put, "forms", value)

    def test_a_value_that_is_too_large_is_refused_at_once(self):
        with self.assertRaises(shardglass.Error) as raised:
            put("large", bytes(2_000_000))
        self.assertEqual((raised.exception.code, raised.exception.status), ("too-large", 413))

    def test_every_form_of_response_reaches_the_caller(self):
        put("forms/a", "1")
        batch = json.dumps({"ops": [{"op": "get", "key": "forms/a"}]})
        self.assertIn(b'"value":"1"', request("POST", "batch", batch)[2])
        self.assertIn(b'"value":"1"', request("POST", "atomic", batch)[2])
        self.assertIn(b'"count":1', request("GET", "keys", prefix="forms/", count=True)[2])
        self.assertIn(b"forms/a", request("GET", "keys", headers={"accept": "application/x-ndjson"})[2])
        self.assertEqual([request("HEAD", f"kv/forms/{key}", expect=[404])[0] for key in "ab"], [200, 404])
        self.assertIn(b'"deleted":1', request("DELETE", "keys", prefix="forms/")[2])

    def test_a_long_cursor_goes_into_the_body(self):
        with patch("shardglass._watches.CURSOR_IN_URL_MAX", 0):
            instances = discover("long/")
            self.assertEqual(next(instances), {})
            put("long/1", "a")
            self.assertEqual(next(instances), {"long/1": "a"})

    def test_a_held_lock_is_refused_when_the_wait_ends(self):
        with lock("taken", ttl=600):
            for wait in (0, 0.2):
                with self.assertRaisesRegex(shardglass.Error, "lock-held"), lock("taken", wait=wait):
                    self.fail("the lock has two holders")

    def test_a_forked_child_has_connections_of_its_own(self):
        put("parent", "p")
        put("child", "c")
        if (child := os.fork()) == 0:
            os._exit(bool(shardglass._nodes._nodes) or get("child") != b"c")
        self.assertEqual((get("parent"), os.waitpid(child, 0)[1]), (b"p", 0))

    def test_a_timeout_doubles_once_per_incident_and_decays(self):
        timeout = shardglass._timeouts.LearnedTimeout(2)
        for since, now, seconds in [(0, 0.9, 2), (0, 50, 4), (1, 50, 4), (50, 50, 4), (60, 60, 2), (60, 61.5, 3)]:
            with patch("shardglass._timeouts.time", monotonic=lambda now=now: now):
                timeout.on_waited(since)
                self.assertEqual(timeout.seconds(), seconds)

    def test_the_proxy_of_the_environment_is_used(self):
        def respond():
            with proxy.accept()[0] as client:
                head = client.recv(65536)
                client.sendall(b'HTTP/1.1 200 OK\r\nETag: W/"7"\r\nConnection: close\r\n\r\nproxied')
                return head

        with socket.create_server(("127.0.0.1", 0)) as proxy, ThreadPoolExecutor() as pool:
            head, address = pool.submit(respond), f"127.0.0.1:{proxy.getsockname()[1]}"
            variables = {"SHARDGLASS_URL": f"http://{address}/base", "http_proxy": f"http://a:b@{address}"}
            with patch.dict(os.environ, variables, no_proxy=""):
                self.assertEqual(shardglass.get_entry("a"), ("a", b"proxied", 7, None))
        self.assertRegex(head.result(), rb"(?s)^GET http://[\d.:]+/base/v1/kv.*Proxy-Authorization: Basic YTpi")
