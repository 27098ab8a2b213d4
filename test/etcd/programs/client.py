"""Uses python-etcd3 as a program would. libraries.test.ts gives it the front's address."""

import queue
import sys
from urllib.parse import urlsplit

import etcd3

url, user, password, ca = sys.argv[1:5]
port = urlsplit(url).port
client = etcd3.client("127.0.0.1", port, ca_cert=ca, user=user, password=password, timeout=60)


def same(actual, expected):
    assert actual == expected, f"{actual!r} is not {expected!r}"


def passed(name):
    print(name, flush=True)


first = client.put("/k/a", "2").header.revision
client.put("/k/b", b"\x00\xff")
same(client.put("/k/a", "3", prev_kv=True).prev_kv.value, b"2")
value, meta = client.get("/k/a")
same((value, meta.version, meta.create_revision), (b"3", 2, first))
same(client.get("/missing"), (None, None))
same([value for value, _ in client.get_prefix("/k/", sort_order="descend")], [b"\x00\xff", b"3"])
passed("keys")

same([client.put_if_not_exists("/t", "1"), client.put_if_not_exists("/t", "2")], [True, False])
same([client.replace("/t", "2", "3"), client.replace("/t", "1", "3")], [False, True])
ops = client.transactions
succeeded, responses = client.transaction(
    compare=[ops.version("/t") == 2], success=[ops.put("/t", "4"), ops.get("/t")], failure=[]
)
same((succeeded, responses[1][0][0]), (True, b"4"))
passed("transactions")

events, cancel = client.watch_prefix("/k/", start_revision=first, prev_kv=True)
same(client.delete_prefix("/k/").deleted, 2)
seen = [next(events) for _ in range(5)]
same([type(event).__name__ for event in seen], 3 * ["PutEvent"] + 2 * ["DeleteEvent"])
same([event.prev_value for event in seen], [b"", b"", b"2", b"3", b"\x00\xff"])
cancel()
passed("watches")

lease = client.lease(600)
client.put("/leased", "x", lease=lease)
same((lease.refresh()[0].TTL, lease.granted_ttl, list(lease.keys)), (600, 600, [b"/leased"]))
lease.revoke()
same((client.get("/leased")[0], lease.remaining_ttl), (None, -1))
start = client.put("/brief", "x", lease=client.lease(3)).header.revision
same(type(client.watch_once("/brief", timeout=60, start_revision=start + 1)).__name__, "DeleteEvent")
passed("leases")

with client.lock("job", ttl=600) as lock:
    same((lock.is_acquired(), client.lock("job").acquire(timeout=0)), (True, False))
same(client.lock("job").acquire(timeout=0), True)
passed("locks")

client.compact(start, physical=True)
responses = queue.Queue()
client.add_watch_callback("/k/a", responses.put, start_revision=first)
same(responses.get(timeout=60).compacted_revision, start)
passed("compaction")

status = client.status()
same((status.version[:2], status.leader.client_urls), ("3.", [url]))
same(list(client.list_alarms()), [])
client.defragment()
passed("maintenance")
