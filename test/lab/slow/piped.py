"""Sends the puts that standard input asks for through the Python package. clients.ts has the protocol."""

import logging
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import shardglass

# A put blocks its thread, and the package has this many calls in flight to one address.
# Further puts wait for one, while their time runs.
THREADS_MAX = 128
VALUE = sys.argv[1].encode()


def put(number: str, key: str, deadline_ms: str) -> None:
    started = time.time()
    within = int(deadline_ms) / 1000 - started
    failure = "" if within > 0 else "no thread of the generator was free in time"
    try:
        if within > 0:
            shardglass.put(key, VALUE, within=within)
    except Exception as error:  # the executor would hide it, and the put would never end
        failure = " ".join(repr(error).split())[:1000]
    os.write(1, f"{number} {started * 1000:.0f} {failure}\n".encode())


logging.disable()
threads = ThreadPoolExecutor(THREADS_MAX)
print("ready", flush=True)
for line in sys.stdin:
    threads.submit(put, *line.split())
os._exit(0)
