#!/usr/bin/env python3
"""Sends every kind of command on a collection to three nodes that are half full, and watches their peak memory.

    bench/large-commands.py [--elements 1000000] [--only REGEX] [--verbose]

Each node has a budget of 128 MiB, and uses 52 MiB, which is 50 % on the scale of its stages of pressure. A command is
first sent for a collection of --elements short elements. If it is refused, it is sent for one of half the size, and so
on, because the largest command that is served takes the most memory. That is done at the leader, and again through
another node. The table has the largest size that was served, and the highest peak of any node in all those attempts:
its VmHWM without the pages of the program's file. It fails if a peak is over the budget, or if a command is neither
answered nor refused. Needs Linux.
"""

import argparse
import contextlib
import functools
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable

sys.dont_write_bytecode = True
from ports import reserve_port  # noqa: E402

BUDGET_MIB = 128
# Half of the budget without its reserve.
FILLED_MIB = 52
SIZES = 7
# The elements that one command adds while a collection is made.
AT_ONCE = 5000
# The most words of one request is 262,144.
WORDS_MAX = 262_000
END = b"the-replies-have-ended"
PASSING = (b"-TRYAGAIN", b"-CLUSTERDOWN", b"-ERR outcome unknown", b"-CLOSED")
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))

# L, S, H, Z and X are a list, a set, a hash, a sorted set and a stream of N elements, and S2 and Z2 have half as many
# other ones. E is a hash whose fields expire. A word with a star stands for N words or groups of words, in each of
# which `#` is an element's number. A semicolon separates the commands of a pipeline.
READS = """
LRANGE L 0 -1 | LPOS L none | LPOS L none RANK -1 COUNT 0 | SORT L | SORT L ALPHA DESC | SORT L BY nosort GET # GET #
SORT S LIMIT 0 1 | SORT Z BY none:% | SMEMBERS S | SRANDMEMBER S N | SRANDMEMBER S -N | SMISMEMBER S *#
SUNION S S2 | SINTER S S | SDIFF S S2 | SINTERCARD 2 S S | SSCAN S 0 COUNT N
HGETALL H | HKEYS H | HVALS H | HRANDFIELD H N WITHVALUES | HMGET H *# | HGETALL E | HTTL E FIELDS N *#
ZRANGE Z 0 -1 | ZRANGE Z 0 -1 WITHSCORES | ZREVRANGEBYSCORE Z +inf -inf | ZRANDMEMBER Z N WITHSCORES | ZMSCORE Z *#
ZUNION 2 Z Z2 WITHSCORES | ZINTER 2 Z S | ZDIFF 2 Z Z2 | ZINTERCARD 2 Z Z
XRANGE X - + | XREVRANGE X + - | XREAD STREAMS X 0 | XPENDING X g - + N | XINFO STREAM X FULL COUNT 0
DUMP L | DUMP S | DUMP H | DUMP Z | DUMP X | DUMP E | MGET *none:# | EXISTS *none:# | KEYS % | SCAN 0 COUNT N
BLPOP *none:# 0.01 | MULTI ; LRANGE L 0 -1 ; SMEMBERS S ; HKEYS H ; EXEC | MULTI ; *LINDEX,L,0,; EXEC
EVAL return(#redis.call('smembers',KEYS[1])) 1 S | EVAL return(#redis.call('zunion',1,KEYS[1])) 1 Z
EVAL return(redis.call('lrange',KEYS[1],0,-1)) 1 L | HTTP LRANGE L 0 -1 | HTTP HGETALL H | HTTP XRANGE X - +
"""
# These write only the key `new`, or keys that begin with it.
STORES = """
RESTORE new 0 list | RESTORE new 0 set | RESTORE new 0 hash | RESTORE new 0 zset
COPY L new | COPY H new | COPY Z new | COPY X new | SORT L STORE new | SUNIONSTORE new S S2 | SINTERSTORE new S S
SDIFFSTORE new S S2 | ZUNIONSTORE new 2 Z Z2 | ZINTERSTORE new 2 Z Z | ZDIFFSTORE new 2 Z Z2 | ZRANGESTORE new Z 0 -1
RPUSH new *# | SADD new *# | HSET new *#,v | ZADD new *#,# | XADD new 1-1 *#,v | HSETEX new EX 999 FIELDS N *#,v
MULTI ; *RPUSH,new,#,; EXEC | MULTI ; SUNIONSTORE new S ; SMEMBERS new ; EXEC
EVAL for(i)=1,ARGV[1]_do_redis.call('zadd',KEYS[1],i,i)_end 1 new N | HTTP SUNIONSTORE new S S2
"""
# These change the collection that they name first, which is filled again afterwards.
CHANGES = """
RENAME L new | LPOP L N | LMPOP 1 L RIGHT COUNT N | LREM L 0 none | LINSERT L BEFORE none x | LTRIM L 0 HALF
SPOP S HALF | SREM S *# | HDEL H *# | HEXPIRE E 9999 FIELDS N *# | ZPOPMIN Z HALF | ZMPOP 1 Z MAX COUNT N
ZREMRANGEBYRANK Z 0 HALF | XREADGROUP GROUP g c STREAMS X 0 | XAUTOCLAIM X g d 0 0 COUNT N | XACK X g *#-1
XGROUP DELCONSUMER X g c | XDEL X *#-1 | XTRIM X MAXLEN HALF | DEL L S H Z X E | MSET *new:#,v | DEL *new:#
"""


def request(words: Iterable[object]) -> bytes:
    texts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(texts) + b"".join([b"$%d\r\n%s\r\n" % (len(text), text) for text in texts])


def numbers(size: int) -> range:
    """The elements of the collections of this size. They differ from those of the next size."""
    return range(1000 + size, 1000 + 2 * size)


def place(number: int) -> int:
    """XXH3 of 4 to 8 digits. A node orders names by it, so adding them in that order writes each page only once."""
    text, mask, factor = b"%d" % number, 2**64 - 1, 0x9FB21C651E98DF25
    mix = int.from_bytes(text[-4:] + text[:4], "little") ^ 0xC73AB174C5ECD5A2
    mix = (mix ^ mix << 49 ^ mix >> 15 ^ mix << 24 ^ mix >> 40) * factor & mask
    mix = (mix ^ (mix >> 35) + len(text)) * factor & mask
    return mix ^ mix >> 28


@functools.cache
def in_place_order(size: int) -> list[bytes]:
    return [b"$%d\r\n%d\r\n" % (len(str(it)), it) for it in sorted(numbers(size), key=place)]


def crc64(data: bytes) -> int:
    table, crc = [], 0
    for entry in range(256):
        for _ in range(8):
            entry = entry >> 1 ^ (0x95AC9329AC4BC9B5 if entry & 1 else 0)
        table.append(entry)
    for byte in data:
        crc = table[crc & 255 ^ byte] ^ crc >> 8
    return crc


@functools.cache
def payload(kind: str, size: int) -> bytes:
    """What DUMP would give for a collection of numbers."""
    number, tail = {"list": (1, b""), "set": (2, b""), "hash": (4, b"\xc0\x01"), "zset": (5, bytes(8))}[kind]
    elements = b"".join([b"\xc2" + it.to_bytes(4, "little") + tail for it in numbers(size)])
    data = bytes([number, 0x80]) + size.to_bytes(4, "big") + elements + b"\x09\x00"
    return data + crc64(data).to_bytes(8, "little")


def expand(line: str, size: int) -> list[list[str | bytes]]:
    """The commands that a line of the tables above stands for."""
    names = {"N": str(size), "-N": str(-size), "HALF": str(size // 2), "S2": f"S{size // 2}", "Z2": f"Z{size // 2}"}
    names |= {key: f"{key}{size}" for key in "LSHZXE"}
    words: list[str | bytes] = []
    for word in line.split():
        if word.startswith("*"):
            group = word[1:].replace(",", " ") + " "
            words += "".join([group.replace("#", str(it)) for it in numbers(size)]).split()
        elif words[:1] == ["RESTORE"] and len(words) == 3:
            words.append(payload(word, size))
        else:
            words.append(names.get(word, word.replace("%", "*").replace("_", " ").replace("for(i)", "for i")))
    ends = [at for at, word in enumerate(words) if word == ";"]
    return [words[start + 1 : end] for start, end in zip([-1, *ends], [*ends, len(words)], strict=True)]


class Cluster:
    def __init__(self, programs: str, directory: str, stack: contextlib.ExitStack) -> None:
        self.programs, self.directory, self.stack = programs, directory, stack
        self.manager = f"127.0.0.1:{reserve_port()}"
        self.native, self.redis, self.http = ([reserve_port() for _ in range(3)] for _ in range(3))
        self.nodes: list[subprocess.Popen[bytes]] = []
        self.start("manager", "gtstore-manager", "--listen", self.manager, "--http", "127.0.0.1:0")

    def start(self, name: str, program: str, *options: str) -> subprocess.Popen[bytes]:
        with open(f"{self.directory}/{name}.log", "a") as log:
            words = [f"{self.programs}/{program}", "--data-dir", f"{self.directory}/{name}", *options]
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def start_nodes(self) -> None:
        for at, ports in enumerate(zip(self.native, self.redis, self.http, strict=True)):
            listen, redis, http = (f"127.0.0.1:{port}" for port in ports)
            options = ["--listen", listen, "--redis", redis, "--http", http, "--memory-bytes", f"{BUDGET_MIB}MiB"]
            self.nodes.append(self.start(f"node{at}", "gtstore-storage", "--manager", self.manager, *options))
        for at in range(3):
            self.must(at, request(["SET", "ready", 1]))

    def exchange(self, at: int, requests: bytes) -> bytes:
        """The end of the replies to some requests, or the first error among them."""
        with socket.create_connection(("127.0.0.1", self.redis[at]), 60) as connection:
            # A node closes the connection of a request that is over its cap, and may say why before it has read all.
            with contextlib.suppress(ConnectionError):
                connection.sendall(requests + request(["ECHO", END]))
            tail, error = b"\n", b""
            while not tail.endswith(END + b"\r\n"):
                try:
                    received = connection.recv(1 << 20)
                except ConnectionError:
                    received = b""
                if not received:
                    return error or b"-CLOSED"
                tail = tail[-400:] + received
                if not error and (start := tail.find(b"\n-")) >= 0:
                    error = tail[start + 1 : start + 300].split(b"\r")[0]
            return error or tail[-400:]

    def must(self, at: int, requests: bytes) -> bytes:
        """Sends requests that bear being repeated until they succeed."""
        reply = b""
        for _ in range(200):
            with contextlib.suppress(OSError):
                if not (reply := self.exchange(at, requests)).startswith(b"-"):
                    return reply
            time.sleep(0.3)
        with open(f"{self.directory}/node{at}.log") as log:
            sys.exit(f"{requests[:60]!r} fails: {reply!r}\n{log.read()[-2000:]}")

    def post(self, at: int, words: list[str | bytes]) -> bytes:
        body = json.dumps({"commands": [words]}).encode()
        url, headers = f"http://127.0.0.1:{self.http[at]}/v1/redis", {"Content-Type": "application/json"}
        try:
            with HTTP.open(urllib.request.Request(url, body, headers), timeout=60) as response:
                text = response.read()
        except urllib.error.HTTPError as refusal:
            return b"-HTTP %d %s" % (refusal.code, refusal.read()[:200])
        return b"-" + text[22:200] if text.startswith(b'{"replies":[{"error"') else b"served"

    def leader(self) -> int:
        reply = self.must(0, request(["SENTINEL", "get-master-addr-by-name", "mymaster"]))
        return next(at for at, port in enumerate(self.redis) if b"\n%d\r" % port in reply)

    def used_mib(self, at: int) -> float:
        with HTTP.open(f"http://127.0.0.1:{self.http[at]}/metrics") as page:
            return next(float(it.split()[1]) for it in page if it.startswith(b"gtstore_memory_used_bytes ")) / 2**20

    def peak_mib(self) -> float:
        """The highest peak of any node since the last call."""
        peaks = []
        for node in self.nodes:
            with open(f"/proc/{node.pid}/status") as status:
                fields = {line.split(":")[0]: line.split()[1] for line in status if line.startswith(("VmHWM", "Rss"))}
            if not fields:
                sys.exit("a node has ended")
            peaks.append((int(fields["VmHWM"]) - int(fields["RssFile"])) / 1024)
            with open(f"/proc/{node.pid}/clear_refs", "w") as file:
                file.write("5")
        return max(peaks)

    def create(self, kind: str, size: int) -> None:
        """Makes one collection anew. A stream's entries are all pending in its group."""
        key, at = f"{kind}{size}", self.leader()
        self.must(at, request(["DEL", key]))
        for start in range(0, size, AT_ONCE):
            part = in_place_order(size)[start : start + AT_ONCE]
            if kind == "X":
                script = """redis.pcall('xgroup', 'create', KEYS[1], 'g', 0, 'mkstream')
                    for i = ARGV[1], ARGV[2] do redis.pcall('xadd', KEYS[1], i .. '-1', 'f', 'v') end
                    return #redis.call('xreadgroup', 'group', 'g', 'c', 'streams', KEYS[1], '>')"""
                first = numbers(size)[start]
                self.must(at, request(["EVAL", script, 1, key, first, first + len(part) - 1]))
                continue
            name = {"L": "RPUSH", "S": "SADD", "H": "HSET", "Z": "ZADD", "E": "HSETEX"}[kind]
            head = [name, key, *(["EX", 9999, "FIELDS", len(part)] if kind == "E" else [])]
            score = request([start]).removeprefix(b"*1\r\n")
            before, after = (score if kind == "Z" else b""), (b"$1\r\nv\r\n" if kind in "HE" else b"")
            words = request(head).split(b"\r\n", 1)[1] + before + (after + before).join(part) + after
            self.must(at, b"*%d\r\n" % (len(head) + len(part) * (1 if kind in "LS" else 2)) + words)

    def fill(self, mib: float) -> None:
        """Adds keys until each node uses this much memory. They are long, so that few are needed."""
        at, number = self.leader(), 0
        while min(self.used_mib(node) for node in range(3)) < mib:
            number += 1
            self.must(at, request(["MSET", *(word for it in range(500) for word in (f"{number}:{it:0900}", "v"))]))


class Trial:
    """One line of the table."""

    def __init__(self, cluster: Cluster, line: str, is_verbose: bool) -> None:
        self.cluster, self.line, self.is_verbose = cluster, line, is_verbose
        self.misses: list[str] = []
        self.requests: dict[int, bytes] = {}

    def attempt(self, at: int, size: int) -> tuple[bool, float]:
        """Whether the command is served, and the peak."""
        send: Callable[[], bytes]
        if self.line.startswith("HTTP"):
            send = lambda: self.cluster.post(at, expand(self.line, size)[0][1:])  # noqa: E731
        else:
            if size not in self.requests:
                self.requests[size] = b"".join(map(request, expand(self.line, size)))
            send = lambda: self.cluster.exchange(at, self.requests[size])  # noqa: E731
        self.cluster.peak_mib()
        before, began = self.cluster.peak_mib(), time.monotonic()
        for _ in range(5):
            if not (reply := send()).startswith(PASSING):
                break
            time.sleep(1)
        # The other owners may store a write after its reply.
        self.cluster.must(at, request(["DEL", "ready"]))
        peak, is_served = self.cluster.peak_mib(), not reply.startswith(b"-")
        said = "served" if is_served else reply[1:90].decode(errors="replace")
        if self.is_verbose:
            seconds = time.monotonic() - began
            print(f"    {size:>8} at node {at}: {before:.0f} to {peak:.0f} MiB in {seconds:.2f} s, {said}", flush=True)
        if peak > BUDGET_MIB or reply.startswith(PASSING):
            self.misses.append(f"{self.line} with {size} elements: {peak:.0f} MiB, {said}")
        return is_served, peak

    def descend(self, at: int, sizes: list[int], tidy: Callable[[int], None]) -> tuple[int, float]:
        """The first size that is served, or 0, and the highest peak until then."""
        highest = 0.0
        for size in sizes:
            is_served, peak = self.attempt(at, size)
            highest = max(highest, peak)
            if is_served:
                tidy(size)
                return size, highest
        return 0, highest


def lines(table: str) -> list[str]:
    return [line.strip() for line in table.strip().replace("\n", "|").split("|")]


def measure(cluster: Cluster, sizes: list[int], only: str, is_verbose: bool) -> list[str]:
    """Prints the table, and returns the misses."""
    misses: list[str] = []
    # The largest collections take too long to make again, so they are left out once they have changed.
    spent: set[str] = set()
    print(f"{'':52} {'at the leader':>20} {'through another node':>22}")
    print(f"{'command':52} {'served':>10} {'peak MiB':>9} {'served':>12} {'peak MiB':>9}")
    for table in (READS, STORES, CHANGES):
        for line in (line for line in lines(table) if re.search(only, line)):
            kinds = [word for word in line.split() if word in "LSHZXE"]

            def tidy(size: int, line: str = line, table: str = table, kinds: list[str] = kinds) -> None:
                if table is not READS:
                    cluster.must(cluster.leader(), request(["DEL", "new"]))
                for kind in kinds if table is CHANGES and "none" not in line and "CLAIM" not in line else []:
                    if kind == "L" or (size <= sizes[2] and len(kinds) == 1):
                        cluster.create(kind, size)
                    else:
                        spent.add(f"{kind}{size}")

            trial, leader, results = Trial(cluster, line, is_verbose), cluster.leader(), []
            for at in (leader, (leader + 1) % 3):
                left = [size for size in sizes if not any(f"{kind}{size}" in spent for kind in kinds)]
                # Both a request of a million words and one of half a million are refused for their number.
                left = [size for size in left if size == sizes[0] or "*" not in line or size <= WORDS_MAX]
                results.append(trial.descend(at, left, tidy))
            (size, peak), (other_size, other_peak) = results
            print(f"{line:52.52} {size:>10} {peak:>9.0f} {other_size:>12} {other_peak:>9.0f}", flush=True)
            misses += trial.misses
    return misses


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--elements", type=int, default=1_000_000)
    parser.add_argument("--only", default="")
    parser.add_argument("--verbose", action="store_true")
    options = parser.parse_args()
    sizes = [options.elements >> halvings for halvings in range(SIZES)]
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        cluster = Cluster(os.environ.get("GTSTORE_BIN", "target/release"), directory, stack)
        cluster.start_nodes()
        every = lines(READS) + lines(STORES) + lines(CHANGES)
        chosen = " ".join(line for line in every if re.search(options.only, line))
        for kind in sorted(set(re.findall(r"\b([LSHZXE])2?\b", chosen))):
            for size in sizes:
                cluster.create(kind, size)
        cluster.fill(FILLED_MIB)
        misses = measure(cluster, sizes, options.only, options.verbose)
    if misses:
        sys.exit("\n".join(["", "These were over the budget, or had no final answer:", *misses]))


if __name__ == "__main__":
    main()
