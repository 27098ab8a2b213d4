"""Tests against `shardglass dev`, which must be on the PATH: python3 -m unittest"""

import json, os, socket, ssl, subprocess, threading, time, unittest
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import patch
from urllib.error import URLError
from urllib.parse import urlsplit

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

    def test_a_rejection_names_its_cause(self):
        with self.assertRaisesRegex(OSError, "400 .*bad-request"):
            put("a", "b", ttl="soon")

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
        remaining = lambda: json.loads(request("GET", "locks/leader")[2])["holder"]["ttl"]
        with renewed_lock("leader", ttl=16) as (_, lost):
            request("POST", "touch", key="leader", ttl=3600)
            while remaining() > 16:  # until a renewal sets the TTL back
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
