"""Uses etcd3gw, OpenStack's client of the JSON gateway, with a certificate."""

import os
import sys
from urllib.parse import urlsplit

from etcd3gw.client import Etcd3Client

url, _, _, ca, cert, key = sys.argv[1:]
tls = {"protocol": "https", "ca_cert": ca, "cert_cert": cert, "cert_key": key}
client = Etcd3Client("127.0.0.1", urlsplit(url).port, api_path="/v3/", **tls)

client.put("/k/a", "1")
client.put("/k/b", "2")
assert [value for value, _ in client.get_prefix("/k/")] == [b"1", b"2"]
print("keys")

assert [client.create("/t", "1"), client.create("/t", "2")] == [True, False]
assert [client.replace("/t", "2", "3"), client.replace("/t", "1", "3")] == [False, True]
print("transactions")

events, _ = client.watch_prefix("/k/", start_revision=1)
assert [next(events)["kv"]["value"] for _ in range(2)] == [b"1", b"2"]
print("watches")

lease = client.lease(600)
client.put("/leased", "x", lease=lease)
assert (lease.refresh(), lease.keys()) == (600, [b"/leased"])
lease.revoke()
assert client.get("/leased") == []
print("leases")

with client.lock("job", ttl=600) as lock:
    assert (lock.is_acquired(), client.lock("job").acquire()) == (True, False)
assert client.lock("job").acquire()
print("locks", flush=True)
# The watch's thread would keep the program from ending.
os._exit(0)
