"""The load of `short-lived.sh --redis`: sends `SET k v EX 1` with ever new keys at a steady rate.

    short-lived-redis.py RATE SECONDS HOST:PORT...

Every 10 ms the commands that are due go as one pipeline to each address. It prints the fields of gtstore-load's JSON
that the script reads.
"""

import collections
import json
import socket
import sys
import time

PIPELINE_MAX = 1000
VALUE = b"v" * 100

rate, seconds = map(float, sys.argv[1:3])
ports = [socket.create_connection(tuple(address.rsplit(":", 1))).makefile("rwb") for address in sys.argv[3:]]
began, sent, errors = time.monotonic(), 0, collections.Counter()
while (elapsed := time.monotonic() - began) < seconds:
    count = min(int(rate * elapsed - sent) // len(ports), PIPELINE_MAX)
    for port in ports:
        port.write(b"".join(b"SET key:%012d %s EX 1\r\n" % (sent + at, VALUE) for at in range(count)))
        port.flush()
        sent += count
    replies = (port.readline() for port in ports for _ in range(count))
    errors.update(reply.decode()[1:40] or "closed" for reply in replies if reply != b"+OK\r\n")
    time.sleep(0.01)
stored = sent - errors.total()
print(json.dumps({"operations": stored, "ops_per_second": stored / elapsed, "error_count": errors.total(), "errors": errors}))
