"""Runs the commands of drivers.ts with the Python package: a line of JSON in, lines of JSON out."""

import io
import json
import os
import sys
import threading

import shardglass

printing = threading.Lock()
is_held, stops = {}, {}


def run(say, op, key, value="", seconds=60, ttl=0, version=0, **_):
    if op == "get":
        found = shardglass.get(key, within=seconds)
        return None if found is None else found.decode()
    if op == "put":  # a file can be read only once, but is sent with each attempt
        return shardglass.put(key, io.BytesIO(value.encode()), within=seconds) > 0
    if op == "cas":
        return shardglass.compare_and_set(key, version, value, within=seconds) is not None
    if op == "delete":
        return shardglass.delete(key, within=seconds)
    if op == "add":
        return int(shardglass.request("POST", "add", key=key, within=seconds)[2])
    if op == "atomic":
        body = json.dumps({"ops": [{"op": "add", "key": key}]})
        return shardglass.request("POST", "atomic", body, expect=[412], within=seconds)[0] == 200
    if op == "list":
        return [entry.key for entry in shardglass.list_keys(key, within=seconds)]
    if op == "watch":
        for found in shardglass.watch(key):
            say(event=found and found.decode())
            if found == value.encode():
                return True
    if op == "lock":
        with shardglass.renewed_lock(key, ttl) as (fencing_token, lost):
            is_held[key] = lambda: not lost.is_set()
            say(event=fencing_token)
            lost.wait()
            say(event="lost")
        return True
    if op == "isHeld":
        return is_held[key]()
    if op == "register":
        stops[value] = threading.Event()
        return shardglass.register(key, value, stops[value], ttl) or True
    if op == "stop":
        return stops[value].set() or True


def serve(command):
    def say(**message):
        with printing:
            print(json.dumps({"id": command["id"], **message}), flush=True)

    try:
        say(result=run(say, **command))
    except shardglass.Error as error:
        say(error={"code": error.code, "outcome": error.outcome})
    except Exception as error:
        say(error={"code": repr(error)})


for line in sys.stdin:
    command = json.loads(line)
    os.environ["SHARDGLASS_URL"] = ",".join(command["urls"])
    threading.Thread(target=serve, args=[command], daemon=True).start()
os._exit(0)
