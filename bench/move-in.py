"""The clients of bench/move-in.sh: they fill a Redis, write to it while it is imported, and compare two servers."""

import atexit
import os
import random
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from typing import Any

DATABASES = (0, 1, 5)
TYPES = ("string", "string", "string", "counter", "hash", "hash", "list", "set", "zset", "stream")
# The keys that get large, in each database.
LARGE = ("hash:4", "list:6", "set:7", "zset:8", "stream:9")
PAUSE_GOAL_S = 2
SHORT_TTL_MS = 300

Command = Sequence[Any]


class Client:
    """A connection that reads whole replies. An error reply is returned as an exception."""

    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)))
        self.replies = self.socket.makefile("rb")

    def run(self, commands: Sequence[Command]) -> list[Any]:
        request = bytearray()
        for command in commands:
            request += b"*%d\r\n" % len(command)
            for word in command:
                data = word if isinstance(word, bytes) else str(word).encode()
                request += b"$%d\r\n%s\r\n" % (len(data), data)
        self.socket.sendall(request)
        return [self.reply() for _ in commands]

    def must(self, commands: Sequence[Command]) -> list[Any]:
        replies = self.run(commands)
        for command, reply in zip(commands, replies, strict=True):
            if isinstance(reply, Exception):
                sys.exit(f"{command[:2]}: {reply}")
        return replies

    def reply(self) -> Any:
        line = self.replies.readline()
        kind, text = line[:1], line[1:-2]
        if kind in (b"$", b"*") and text == b"-1":
            return None
        if kind == b"$":
            return self.replies.read(int(text) + 2)[:-2]
        if kind == b"*":
            return [self.reply() for _ in range(int(text))]
        if not kind:
            raise ConnectionError("the connection was closed")
        return RuntimeError(text.decode()) if kind == b"-" else text


def has_field_ttls(client: Client) -> bool:
    return not isinstance(client.run([("HTTL", "none", "FIELDS", 1, "f")])[0], Exception)


def additions(key: str, number: int) -> list[Command]:
    """The commands that give a key one more element, or another value."""
    table: dict[str, Command] = {
        "string": ("SET", key, b"\xff%d" % number * 8),
        "counter": ("INCRBY", key, number),
        "hash": ("HSET", key, f"f{number}", number),
        "list": ("RPUSH", key, f"job {number}"),
        "set": ("SADD", key, number),
        "zset": ("ZADD", key, number / 7, f"m{number}"),
        "stream": ("XADD", key, "*", "n", number),
    }
    return [table[key.split(":")[0]]]


def fill(address: str, keys: str) -> None:
    client, count = Client(address), int(keys) // len(DATABASES)
    field_ttls = has_field_ttls(client)
    for database in DATABASES:
        commands: list[Command] = [("SELECT", database)]
        for at in range(count):
            kind = TYPES[at % len(TYPES)]
            key = f"{kind}:{at}"
            for number in range(count // 10 if key in LARGE else 1 if kind == "string" else 3):
                commands += additions(key, number)
                if len(commands) > 2000:
                    client.must(commands)
                    commands = []
            if kind == "stream":
                commands.append(("XGROUP", "CREATE", key, "all", 0, "MKSTREAM"))
                commands.append(("XREADGROUP", "GROUP", "all", "ann", "COUNT", 2, "STREAMS", key, ">"))
            if kind == "hash" and field_ttls and at % 3 == 0:
                commands.append(("HEXPIRE", key, 90_000, "FIELDS", 1, "f1"))
            if at % 7 == 0:
                commands.append(("EXPIRE", key, 90_000 + at))
        client.must(commands)


def some_writes(count: int) -> list[Command]:
    """A few writes as applications make them. Most would show if they were applied twice, or not at all."""
    at = random.randrange(count if random.random() < 0.9 else len(TYPES))
    kind, number = TYPES[at % len(TYPES)], random.randrange(1000)
    key = f"{kind}:{at}"
    script = "redis.call('incr', KEYS[1]) return redis.call('rpoplpush', KEYS[2], KEYS[3])"
    choices: list[list[Command]] = [
        additions(key, number),
        [*additions(key, number), ("EXPIRE", key, 90_000 + number)],
        [("LPUSH", "wait", number), ("EVAL", script, 3, "jobs", "wait", "active"), ("LTRIM", "active", 0, 500)],
        [("MULTI",), ("INCR", f"rate:{number}"), ("PEXPIRE", f"rate:{number}", SHORT_TTL_MS), ("EXEC",)],
        [("SADD", "draft", number), ("RENAME", "draft", f"draft:{number}")],
    ]
    if kind == "stream":
        read = ("XREADGROUP", "GROUP", "all", "ann", "COUNT", 1, "STREAMS", key, ">")
        choices[0] = [*additions(key, number), read, ("XTRIM", key, "MAXLEN", "~", 10_000)]
    elif key not in LARGE and number < 50:
        choices[0] = [("DEL", key)]
    return random.choices(choices, weights=(8, 3, 2, 1, 0.2))[0]


def write(address: str, count: int, rate: int, stop: threading.Event, made: list[int]) -> None:
    client, began = Client(address), time.monotonic()
    while not stop.wait(0.005):
        commands: list[Command] = []
        while made[0] < (time.monotonic() - began) * rate and len(commands) < 1000:
            writes = some_writes(count)
            commands += [("SELECT", random.choice(DATABASES)), *writes]
            made[0] += sum(command[0] not in ("MULTI", "EXEC") for command in writes)
        client.must(commands)


def move(address: str, keys: str, rate: str, seconds: str, gtstore: str) -> None:
    stop, made, began = threading.Event(), [0], time.monotonic()
    count = int(keys) // len(DATABASES)
    writer = threading.Thread(target=write, args=(address, count, int(rate), stop, made), daemon=True)
    writer.start()
    command = [gtstore, "import", f"redis://{address}", "--follow"]
    mover = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
    # One SIGTERM would only ask the import to end when all is copied.
    atexit.register(mover.kill)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))

    def await_line(words: str) -> None:
        for line in mover.stderr or ():
            print(line, end="", flush=True)
            if words in line:
                return
        sys.exit(f"the import has ended without saying '{words}'")

    await_line("in step with the source")
    in_step_s = time.monotonic() - began
    time.sleep(int(seconds))
    Client(address).must([("CLIENT", "KILL", "TYPE", "replica")])
    await_line("resumed")
    time.sleep(int(seconds))
    if not writer.is_alive():
        sys.exit("the writer has failed")
    stop.set()
    stopped = time.monotonic()
    writer.join()
    mover.terminate()
    print(mover.communicate()[1], end="")
    pause_s = time.monotonic() - stopped
    if mover.returncode != 0:
        sys.exit(f"the import has ended with {mover.returncode}")
    per_second = made[0] / (stopped - began)
    print(f"in step after {in_step_s:.1f} s; {per_second:.0f} writes a second; the writers paused for {pause_s:.2f} s")
    if pause_s >= PAUSE_GOAL_S and not os.environ.get("GTSTORE_BENCH_SMOKE"):
        sys.exit(f"the pause should be under {PAUSE_GOAL_S} s")


def pairs(items: list[Any]) -> dict[Any, Any]:
    return dict(zip(items[::2], items[1::2], strict=True))


def stream_of(info: list[Any]) -> Any:
    """All of XINFO STREAM FULL but the times of consumers and deliveries, and the sizes of trees."""
    stream = pairs(info)
    groups = [
        [group[name] for name in (b"name", b"last-delivered-id", b"entries-read")]
        + [[(entry[0], entry[1], entry[3]) for entry in group[b"pending"]]]
        + [[pairs(consumer)[b"name"] for consumer in group[b"consumers"]]]
        for group in map(pairs, stream[b"groups"])
    ]
    names = (b"entries", b"last-generated-id", b"max-deleted-entry-id", b"entries-added")
    return [stream[name] for name in names], groups


READS: dict[bytes, tuple[Any, Any]] = {
    b"string": (lambda key: ("GET", key), bytes),
    b"hash": (lambda key: ("HGETALL", key), pairs),
    b"list": (lambda key: ("LRANGE", key, 0, -1), list),
    b"set": (lambda key: ("SMEMBERS", key), sorted),
    b"zset": (lambda key: ("ZRANGE", key, 0, -1, "WITHSCORES"), lambda it: (it[::2], list(map(float, it[1::2])))),
    b"stream": (lambda key: ("XINFO", "STREAM", key, "FULL", "COUNT", 0), stream_of),
    b"none": (lambda key: ("EXISTS", key), bytes),
}


def contents(client: Client, keys: list[bytes], field_ttls: bool) -> list[Any]:
    kinds = client.must([("TYPE", key) for key in keys])
    values = client.must([READS[kind][0](key) for key, kind in zip(keys, kinds, strict=True)])
    expiries = client.must([("PEXPIRETIME", key) for key in keys])
    fields = client.must([
        ("HPEXPIRETIME", key, "FIELDS", 2, "f0", "f1") if field_ttls and kind == b"hash" else ("EXISTS", key)
        for key, kind in zip(keys, kinds, strict=True)
    ])
    rows = zip(kinds, values, expiries, fields, strict=True)
    return [(kind, expiry, times, READS[kind][1](value)) for kind, value, expiry, times in rows]


def keys_of(client: Client) -> set[bytes]:
    keys, cursor = set(), b"0"
    while True:
        cursor, page = client.must([("SCAN", cursor, "COUNT", 5000)])[0]
        keys.update(page)
        if cursor == b"0":
            return keys


def compare(one: str, other: str) -> None:
    time.sleep(2 * SHORT_TTL_MS / 1000)
    clients, compared, different = (Client(one), Client(other)), 0, 0
    field_ttls = has_field_ttls(clients[0])
    for database in DATABASES:
        for client in clients:
            client.must([("SELECT", database)])
        keys = list(keys_of(clients[0]) | keys_of(clients[1]))
        for start in range(0, len(keys), 500):
            some = keys[start : start + 500]
            for key, theirs, ours in zip(some, *(contents(it, some, field_ttls) for it in clients), strict=True):
                compared += 1
                different += theirs != ours
                if theirs != ours and different <= 5:
                    print(f"{key!r} in database {database}:\n  {theirs!r:.500}\n  {ours!r:.500}")
    print(f"compared {compared} keys: {different} differ")
    if different or not compared:
        sys.exit(1)


if __name__ == "__main__":
    steps: dict[str, Any] = {"fill": fill, "move": move, "compare": compare}
    steps[sys.argv[1]](*sys.argv[2:])
