"""Joins a group of tooz, and tries its lock. The member `holder` then stays, with a heartbeat."""

import contextlib
import os
import signal
import sys

from tooz import coordination

name = sys.argv[1]
coordinator = coordination.get_coordinator(os.environ["TOOZ_URL"], name.encode())
coordinator.start(start_heart=True)
with contextlib.suppress(coordination.MemberAlreadyExist):
    coordinator.join_group_create(b"workers")
lock = coordinator.get_lock(b"job")
members = coordinator.get_members(b"workers").get()
print("members:", members, "locked:", lock.acquire(blocking=False), flush=True)
if name == "holder":
    signal.pause()
coordinator.stop()
