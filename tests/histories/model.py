"""One Redis as a pure model, and the search for an order of commands in which it gives a recorded history.

The model writes replies and messages to its connections, as Redis does. A history is possible if some order of its
commands makes the model write exactly what each connection has received, and each command runs after all that was
received before it was sent. The search goes depth first, and remembers the states that it has tried.

A blocking read is an ordinary read here: a client cannot tell whether Redis has blocked it or has received it late.
The model has no expiry, and a key always has the same type.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from math import inf
from typing import Any, NamedTuple

Command = Sequence[str]
# Text, a number, None or a list. An error is `-` and its first word. A map is a list of pairs.
Reply = Any

# Runs each argument as a command. `OR` ends the script unless the last reply was nil or 0.
SCRIPT = (
    "local replies = {} for _, line in ipairs(ARGV) do "
    "local words, last = {}, replies[#replies] for word in line:gmatch('%S+') do words[#words + 1] = word end "
    "if line ~= 'OR' then replies[#replies + 1] = redis.pcall(unpack(words)) "
    "elseif last and last ~= 0 then break end end return replies"
)
# The commands that change nothing, whenever they run.
READS = set("PING GET MGET STRLEN EXISTS KEYS DBSIZE LLEN LRANGE HGET HVALS SMEMBERS SUNION ZCARD XLEN XREAD".split())


class Refusal(str):
    """An error by which the server says that it has changed nothing. Any command may get one."""


class Unordered(list[str]):
    """A reply whose elements may come in any order."""

    def __eq__(self, other: object) -> bool:
        return isinstance(other, list) and len(self) == len(other) and sorted(self) == sorted(other, key=str)


@dataclass
class Log:
    """What one connection has sent and received, each with its time."""

    sent: list[tuple[int, Command]] = field(default_factory=list)
    received: list[tuple[int, Reply]] = field(default_factory=list)


class Client(NamedTuple):
    queue: tuple[Command, ...] | None = None
    watched: frozenset[str] = frozenset()
    must_abort: bool = False
    channels: frozenset[str] = frozenset()
    patterns: frozenset[str] = frozenset()


class Stream(NamedTuple):
    """Its entries have the ids 1-0, 1-1 and so on. `delivered` is None until its one group is created."""

    values: tuple[str, ...] = ()
    delivered: int | None = None
    pending: frozenset[str] = frozenset()


@dataclass
class Redis:
    """Each `step` makes a new one. Values are never changed in place, so the old one stays valid."""

    data: dict[str, Any]
    clients: list[Client]
    notifies: bool
    output: list[tuple[int, Reply]] = field(default_factory=list, compare=False)

    def step(self, who: int, command: Command, refusal: Refusal | None) -> "Redis":
        after = Redis(self.data.copy(), self.clients.copy(), self.notifies)
        after.output.append((who, after.serve(who, command, refusal)))
        return after

    def serve(self, who: int, command: Command, refusal: Refusal | None) -> Reply:
        client, name, reply = self.clients[who], command[0], "OK"
        if name in ("EXEC", "DISCARD", "UNWATCH"):
            self.clients[who] = Client(channels=client.channels, patterns=client.patterns)
            if refusal or name != "EXEC":
                return refusal or reply
            return None if client.must_abort else [self.run(it) for it in client.queue or ()]
        if client.queue is not None:
            client = client._replace(queue=(*client.queue, command), must_abort=client.must_abort or bool(refusal))
            reply = refusal or "QUEUED"
        elif refusal:
            return refusal
        elif name == "MULTI":
            client = client._replace(queue=())
        elif name == "WATCH":
            client = client._replace(watched=client.watched.union(command[1:]))
        elif name.endswith("SUBSCRIBE"):
            change = frozenset.difference if "UN" in name else frozenset.union
            if name[0] == "P":
                client = client._replace(patterns=change(client.patterns, command[1:]))
            else:
                client = client._replace(channels=change(client.channels, command[1:]))
            self.clients[who] = client
            return [name.lower(), command[1], len(client.channels) + len(client.patterns)]
        else:
            return self.run(command)
        self.clients[who] = client
        return reply

    def put(self, key: str, value: Any, event: str = "") -> None:
        """An empty value deletes the key. Only the events of strings are modelled."""
        if value:
            self.data[key] = value
        else:
            del self.data[key]
        for who, client in enumerate(self.clients):
            if key in client.watched:
                self.clients[who] = client._replace(must_abort=True)
        if event and self.notifies:
            self.publish(f"__keyspace@0__:{key}", event)

    def publish(self, channel: str, text: str) -> int:
        before = len(self.output)
        for who, client in enumerate(self.clients):
            if channel in client.channels:
                self.output.append((who, ["message", channel, text]))
            for pattern in client.patterns:
                if fnmatchcase(channel, pattern):
                    self.output.append((who, ["pmessage", pattern, channel, text]))
        return len(self.output) - before

    def run(self, command: Command) -> Reply:
        match command:
            case ["PING"]:
                return "PONG"
            case ["PUBLISH", channel, text]:
                return self.publish(channel, text)
            case ["EVAL", _, keys, *rest]:
                replies: list[Reply] = []
                for line in rest[int(keys) :]:
                    if line != "OR":
                        reply = self.run(line.split())
                        # Lua has only doubles.
                        replies.append(int(float(reply)) if isinstance(reply, int) else reply)
                    elif replies[-1] not in (None, 0):
                        break
                return replies
            case ["KEYS", pattern]:
                return Unordered(key for key in self.data if fnmatchcase(key, pattern))
            case ["DBSIZE"]:
                return len(self.data)
            case ["FLUSHDB"]:
                for key in list(self.data):
                    self.put(key, None)
                return "OK"
            case ["EXISTS", *keys]:
                return sum(key in self.data for key in keys)
            case ["DEL", *keys]:
                for key in (found := [key for key in keys if key in self.data]):
                    self.put(key, None, "del")
                return len(found)
            case ["RENAME", source, target]:
                if not (value := self.data.get(source)):
                    return "-ERR"
                self.put(source, None, "rename_from")
                self.put(target, value, "rename_to")
                return "OK"
            case [name, *_] if name[0] == "X":
                return self.run_on_stream(command)
            case [name, *_] if name[0] in "LRBHZ" or name in ("SADD", "SREM", "SMOVE", "SMEMBERS", "SUNION"):
                return self.run_on_collection(command)
        return self.run_on_string(command)

    def run_on_string(self, command: Command) -> Reply:
        old = self.data.get(command[1])
        match command:
            case ["GET", _]:
                return old
            case ["STRLEN", _]:
                return len(old or "")
            case ["MGET", *keys]:
                return [self.data.get(key) for key in keys]
            case ["SET", key, value, *options]:
                if old and "NX" in options:
                    return None
                self.put(key, value, "set")
                return old if "GET" in options else "OK"
            case ["MSET" | "MSETNX" as name, *pairs]:
                if name == "MSETNX" and any(key in self.data for key in pairs[::2]):
                    return 0
                for key, value in zip(pairs[::2], pairs[1::2], strict=True):
                    self.put(key, value, "set")
                return "OK" if name == "MSET" else 1
            case ["GETDEL", key]:
                self.run(["DEL", key])
                return old
            case ["APPEND", key, value]:
                self.put(key, (old or "") + value, "append")
                return len(self.data[key])
            case ["INCR", key]:
                if len(old or "") > 19 or (number := int(old or 0) + 1) >= 2**63:
                    return "-ERR"
                self.put(key, str(number), "incrby")
                return number
        raise NotImplementedError(command)

    def run_on_collection(self, command: Command) -> Reply:
        """A list is a tuple, a set a frozenset, and a hash or a sorted set a dict."""
        old = self.data.get(command[1], ())
        match command:
            case ["LLEN" | "ZCARD", _]:
                return len(old)
            case ["LRANGE", _, "0", "-1"]:
                return list(old)
            case ["RPUSH", key, *values]:
                self.put(key, (*old, *values))
                return len(self.data[key])
            case ["LPOP", key]:
                if old:
                    self.put(key, old[1:])
                return old[0] if old else None
            case ["BLPOP", *keys, _]:
                return next(([key, self.run(["LPOP", key])] for key in keys if key in self.data), None)
            case ["LMOVE" | "BLMOVE", source, target, "LEFT", "RIGHT", *_]:
                if value := self.run(["LPOP", source]):
                    self.run(["RPUSH", target, value])
                return value
            case ["HGET", _, name]:
                return dict(old).get(name)
            case ["HVALS", _]:
                return Unordered(dict(old).values())
            case ["HSET", key, name, value] | ["ZADD", key, value, name]:
                if command[0] == "HSET" or dict(old).get(name) != value:
                    self.put(key, dict(old) | {name: value})
                return int(name not in old)
            case ["HDEL" | "ZREM", key, name]:
                if name in old:
                    self.put(key, {it: old[it] for it in old if it != name})
                return int(name in old)
            case ["BZPOPMIN", key, _]:
                if not old:
                    return None
                name = min(old, key=lambda it: (int(old[it]), it))
                self.run(["ZREM", key, name])
                return [key, name, old[name]]
            case ["SMEMBERS" | "SUNION", *keys]:
                return Unordered({member for key in keys for member in self.data.get(key, ())})
            case ["SADD" | "SREM" as name, key, *members]:
                new = frozenset(old).union(members) if name == "SADD" else frozenset(old).difference(members)
                if len(new) != len(old):
                    self.put(key, new)
                return abs(len(new) - len(old))
            case ["SMOVE", source, target, member]:
                if moved := self.run(["SREM", source, member]):
                    self.run(["SADD", target, member])
                return moved
        raise NotImplementedError(command)

    def run_on_stream(self, command: Command) -> Reply:
        """The work of a group does not count as a change of the key, so it does not go through `put`."""
        key = command[{"XGROUP": 2, "XREAD": -2, "XREADGROUP": -2}.get(command[0], 1)]
        values, delivered, pending = old = self.data.get(key, Stream())
        match command:
            case ["XLEN", _]:
                return len(values)
            case ["XADD", _, "1-*", "f", value]:
                self.put(key, old._replace(values=(*values, value)))
                return f"1-{len(values)}"
            case ["XREAD", *_, "0"]:
                return [[key, [[f"1-{at}", ["f", it]] for at, it in enumerate(values)]]] if values else None
            case ["XGROUP", "CREATE", _, _, "0", "MKSTREAM"]:
                if delivered is not None:
                    return "-BUSYGROUP"
                if key not in self.data:
                    self.put(key, old)
                self.data[key] = old._replace(delivered=0)
                return "OK"
            case ["XREADGROUP", "GROUP", _, _, "COUNT", "1", *_, ">"]:
                if delivered in (None, len(values)):
                    return "-NOGROUP" if delivered is None else None
                self.data[key] = Stream(values, delivered + 1, pending | {f"1-{delivered}"})
                return [[key, [[f"1-{delivered}", ["f", values[delivered]]]]]]
            case ["XACK", _, _, entry]:
                if entry in pending:
                    self.data[key] = old._replace(pending=pending - {entry})
                return int(entry in pending)
        raise NotImplementedError(command)


@dataclass
class Prefix:
    """The beginning of an order. For each connection, it counts the commands that have run and what they explain."""

    redis: Redis
    ran: tuple[int, ...]
    explained: tuple[int, ...]
    before: "Prefix | None" = None

    def steps(self, logs: list[Log]) -> Iterator[tuple[int, Command, Redis]]:
        """Each command that may run next, with its result. The one whose connection hears first comes first."""
        places = zip(logs, self.explained, strict=True)
        heads = [log.received[at] if at < len(log.received) else (inf, None) for log, at in places]
        deadline = min(time for time, _ in heads)
        for who in sorted(range(len(logs)), key=lambda who: heads[who][0]):
            for time, command in logs[who].sent[self.ran[who] : self.ran[who] + 1]:
                reply = heads[who][1]
                if command[0] == "BLPOP" and isinstance(reply, list) and reply[0] in command[1:-1]:
                    # A client that has blocked gets the key that was filled first, which need not be its first.
                    command = ["BLPOP", reply[0], command[-1]]
                if time < deadline:
                    yield who, command, self.redis.step(who, command, reply if isinstance(reply, Refusal) else None)

    def extensions(self, logs: list[Log]) -> Iterator["Prefix"]:
        for who, command, redis in self.steps(logs):
            explained = list(self.explained)
            for to, reply in redis.output:
                if explained[to] == len(logs[to].received) or not reply == logs[to].received[explained[to]][1]:
                    break
                explained[to] += 1
            else:
                ran = (*self.ran[:who], self.ran[who] + 1, *self.ran[who + 1 :])
                yield Prefix(redis, ran, tuple(explained), self)
                # If any order goes on from here, one begins with this command, because it affects no other.
                if command[0] in READS or redis.clients[who].queue is not None:
                    return


def difference(logs: list[Log], notifies: bool = False) -> str | None:
    """None if one Redis, empty at first, could have given this history. Otherwise, where the longest order ends."""
    zeros = (0,) * len(logs)
    goal = tuple(len(log.sent) for log in logs), tuple(len(log.received) for log in logs)
    longest = Prefix(Redis({}, [Client()] * len(logs), notifies), zeros, zeros)
    stack, tried = [iter([longest])], dict[object, list[Redis]]()
    while stack:
        if (prefix := next(stack[-1], None)) is None:
            stack.pop()
        elif (prefix.ran, prefix.explained) == goal:
            return None
        elif prefix.redis not in (states := tried.setdefault((prefix.ran, prefix.explained), [])):
            states.append(prefix.redis)
            stack.append(prefix.extensions(logs))
            longest = max(longest, prefix, key=lambda it: sum(it.ran))
    return describe(longest, logs)


def describe(longest: Prefix, logs: list[Log]) -> str:
    def step(who: int, command: Command, redis: Redis) -> str:
        messages = "".join(f", and {brief(it)} to {to}" for to, it in redis.output[:-1][:4])
        words = " ".join("SCRIPT" if word == SCRIPT else word[:40] for word in command[:12])
        return f"    {who}: {words}{' ...' * (len(command) > 12)} -> {brief(redis.output[-1][1])}{messages}"

    order, prefix = list[str](), longest
    while (before := prefix.before) and len(order) < 16:
        who = prefix.redis.output[-1][0]
        order.insert(0, step(who, logs[who].sent[before.ran[who]][1], prefix.redis))
        prefix = before
    lines = ["  The longest order ends with:", *order, "  Redis could go on with:"]
    lines += [step(*it) for it in longest.steps(logs)] + ["  But the connections have received next:"]
    for who, (log, at) in enumerate(zip(logs, longest.explained, strict=True)):
        lines.append(f"    {who}: {', '.join(brief(it) for _, it in log.received[at : at + 3]) or 'nothing'}")
    return "\n".join(lines)


def brief(reply: Reply) -> str:
    if isinstance(reply, list):
        return f"[{' '.join(map(brief, reply[:8]))}{f' ... {len(reply)} in all' * (len(reply) > 8)}]"
    return "nil" if reply is None else str(reply)[:60]
