"""Draws the commands of a round from its seed.

A round uses only a few topics and a few keys, so that its connections meet often, and a difference has few suspects.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from random import Random

from model import READS, SCRIPT, Command

# `$s`, `$l` and `$e` are the key of a string, a list and a set, `$f` is a field or a member, `$c` a channel, `$t` a
# timeout, and `$v` a value. The same placeholder twice in a command gives two different keys.
TOPICS = {
    "strings": "GET $s|GET $s|SET $s $v|SET $s $v|SET $s $v NX|SET $s $v GET|INCR $s|APPEND $s $v|GETDEL $s|STRLEN $s",
    "keys": "MGET $s $s $s|MSET $s $v $s $v|MSET $s $v $s $v $s $v|MSETNX $s $v $s $v|DEL $s $s|EXISTS $s $s $s|"
    "RENAME $s $s|GET $s",
    "databases": "KEYS ?|KEYS *|DBSIZE|FLUSHDB|MSET $s $v $s $v|RENAME $s $s|MGET $s $s $s",
    "lists": "RPUSH $l $v|RPUSH $l $v $v|LPOP $l|LMOVE $l $l LEFT RIGHT|LLEN $l|LRANGE $l 0 -1|DEL $l|RENAME $l $l",
    "blocking": "BLPOP $l $t|BLPOP $l $l $t|BLMOVE $l $l LEFT RIGHT $t|RPUSH $l $v|RPUSH $l $v $v|LLEN $l|"
    "BZPOPMIN z $t|ZADD z $v $f|ZCARD z",
    "hashes": "HSET h $f $v|HSET h $f $v|HGET h $f|HDEL h $f|HVALS h|DEL h",
    "sets": "SADD $e $f|SADD $e $f $f|SREM $e $f|SMOVE $e $e $f|SMEMBERS $e|SUNION $e $e",
    "streams": "XADD x 1-* f $v|XADD x 1-* f $v|XLEN x|XREAD BLOCK 0 STREAMS x 0|XGROUP CREATE x g 0 MKSTREAM|DEL x|"
    "XREADGROUP GROUP g c COUNT 1 STREAMS x >|XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS x >|XACK x g 1-0",
    "messages": "PUBLISH $c $v|PUBLISH $c $v|SET $s $v|GET $s",
    "events": "SET $s $v|INCR $s|DEL $s|GET $s",
}
# The ways to send commands, beside one at a time.
FORMS = ["pipelines", "multi", "watch", "scripts"]
# What may race with a message. Otherwise one connection publishes, and one subscribes beforehand and only listens.
RACES = ["publishers", "subscribers", "resubscribing", "reading-subscribers", "events-with-messages"]
# What the first connection sends in a large round.
SIZES = ["12000-keys", "long-values", "long-pipelines", "2000-keys"]
KEYS = {"$s": ["a", "b", "c"], "$l": ["l", "m"], "$e": ["s", "t"]}
LAST_READS = "MGET a b c|LRANGE l 0 -1|LRANGE m 0 -1|HVALS h|SMEMBERS s|SMEMBERS t|ZCARD z|XLEN x|DBSIZE"
LARGE_EVERY = 25


def waker(command: Command) -> Command | None:
    """If the command can block, a write that ends its wait. It skips a full key, which would hide a lost wake-up."""
    match command:
        case ["BLPOP" | "BLMOVE", key, *_]:
            return ["EVAL", SCRIPT, "0", f"LLEN {key}", "OR", f"RPUSH {key} 9"]
        case ["BZPOPMIN", *_]:
            return ["EVAL", SCRIPT, "0", "ZCARD z", "OR", "ZADD z 9 f"]
        case ["XREAD", *_]:
            return ["EVAL", SCRIPT, "0", "XLEN x", "OR", "XADD x 1-* f 9"]
        case ["XREADGROUP", *options] if "BLOCK" in options:
            return ["XADD", "x", "1-*", "f", "9"]
    return None


class Mix:
    """What the connections of one round have in common."""

    def __init__(self, seed: int, number: int, without: list[str]) -> None:
        self.name = f"{seed}.{number}"
        random = Random(self.name)

        def some(names: list[str], most: int) -> list[str]:
            names = [it for it in names if it not in without]
            return random.sample(names, min(len(names), random.randint(1, most)))

        self.topics, self.forms = some(list(TOPICS), 3), some(FORMS, 4)
        size = SIZES[number // LARGE_EVERY % len(SIZES)]
        self.size = size if number % LARGE_EVERY == 0 and size not in without else None
        if self.size not in (None, "long-pipelines"):
            self.topics = ["keys"]
        has_pubsub = "messages" in self.topics or "events" in self.topics
        self.races = [it for it in RACES if has_pubsub and random.random() < 0.6 and it not in without]
        if "messages" in self.topics and "events-with-messages" not in self.races:
            self.topics = [it for it in self.topics if it != "events"]
        self.templates = [it.split() for topic in self.topics for it in TOPICS[topic].split("|")]
        # The subscribers of the last round may not be gone yet, so each round has its own channels.
        self.names = KEYS | {"$c": [f"p:{self.name}", f"q:{self.name}"], "$f": ["f", "g", "h"], "$t": ["0", "0.002"]}
        self.subscriptions = []
        if "messages" in self.topics:
            self.subscriptions += [["SUBSCRIBE", it] for it in self.names["$c"]]
            self.subscriptions += [["PSUBSCRIBE", random.choice(["p?", "*:"]) + self.name], ["PSUBSCRIBE", "*:no"]]
        if "events" in self.topics:
            self.subscriptions += [["SUBSCRIBE", f"__keyspace@0__:{it}"] for it in KEYS["$s"]]

    def __str__(self) -> str:
        return " ".join([*self.topics, *self.forms, *self.races, *filter(None, [self.size])])

    def command(self, random: Random, templates: list[list[str]]) -> Command:
        words: list[str] = []
        for word in random.choice(templates):
            if word == "$v":
                # Most values tell their writes apart. The others repeat what the key may have already.
                word = str(random.randrange(10, 10**5)) if random.random() < 0.9 else "7"
            elif word[0] == "$":
                word = random.choice([it for it in self.names[word] if it not in words])
            words.append(word)
        return words

    def writer(self, random: Random, is_first: bool = True) -> Iterator[list[Command]]:
        """Endless bursts of commands. A burst is sent in one piece."""
        own = [it for it in self.templates if it[0] != "PUBLISH" or is_first or "publishers" in self.races]
        # Redis does not let a script block, and GTStore does not let it flush.
        scripted = [it for it in own if not waker(it) and it != ["FLUSHDB"]]
        watchable = ["a", "b", "c", "l", "m", "h", "s", "z", "x"]
        watchable = [key for key in watchable if any(key in self.names.get(w, [w]) for t in own for w in t)]

        def some(templates: list[list[str]]) -> list[Command]:
            return [self.command(random, templates) for _ in range(random.randint(1, 3))]

        def unit() -> list[Command]:
            form = random.choice([*self.forms, "single", "single"])
            if form == "scripts":
                commands = some(scripted)
                keys = sorted({it for words in commands for it in words if it in watchable}) * random.randrange(2)
                lines = [" ".join(it) for it in commands]
                lines[1:1] = ["OR"] * (random.random() < 0.3)
                return [["EVAL", SCRIPT, str(len(keys)), *keys, *lines]]
            if form in ("multi", "watch"):
                watch = [["WATCH", random.choice(watchable)], *some(own)[1:]] if form == "watch" else []
                return [*watch, ["MULTI"], *some(own), ["EXEC" if random.random() < 0.95 else "DISCARD"]]
            return some(own) + some(own) if form == "pipelines" else some(own)[:1]

        while True:
            burst = unit() + (unit() if "pipelines" in self.forms and random.random() < 0.3 else [])
            cut = random.randrange(len(burst)) if random.random() < 0.5 else 0
            yield from filter(None, [burst[:cut], burst[cut:]])

    def roles(self) -> Sequence[Callable[[Random], Iterator[list[Command]]]]:
        """What each connection does. A reader can see a part of a large write before a writer hides it."""
        other = partial(self.writer, is_first=False)
        subscribers = [self.subscriber] * (bool(self.subscriptions) + ("subscribers" in self.races))
        return [self.large if self.size else self.writer, self.reader if self.size else other, other, *subscribers]

    def reader(self, random: Random) -> Iterator[list[Command]]:
        reads = [it for it in self.templates if it[0] in READS and not waker(it)]
        while True:
            yield [self.command(random, reads) for _ in range(random.randint(1, 2))]

    def subscriber(self, random: Random) -> Iterator[list[Command]]:
        """It never writes, because the versions of Redis differ in where they put a message to its own sender."""
        yield random.sample(self.subscriptions, random.randint(1, len(self.subscriptions)))
        for reads in self.reader(random):
            burst = reads if "reading-subscribers" in self.races else []
            if "resubscribing" in self.races and (not burst or random.random() < 0.3):
                name, channel = random.choice(self.subscriptions)
                burst.insert(random.randrange(2), [random.choice([name, name.replace("SUB", "UNSUB")]), channel])
            yield burst

    def large(self, random: Random) -> Iterator[list[Command]]:
        """A few large bursts, which include the keys of the other connections."""
        if self.size == "long-pipelines":
            # Valkey 9.1 stops reading a long pipeline after a command that has blocked.
            bursts = self.writer(random)
            yield [command for _ in range(150) for command in next(bursts) if not waker(command)]
            return
        spare = {"12000-keys": 6000, "2000-keys": 1000}.get(self.size or "", 0)
        keys = ["a", *(f"a{at}" for at in range(spare)), "b", *(f"b{at}" for at in range(spare)), "c"]
        for _ in range(3):
            value = str(random.randrange(10, 10**5)) * (1 if spare else 120_000)
            yield [["MSET", *(word for key in keys for word in (key, value))]]
            yield [random.choice([["MGET", *keys], ["MGET", *keys], ["EXISTS", *keys], ["KEYS", "*"], ["DBSIZE"]])]
            yield [random.choice([["DEL", *keys], ["FLUSHDB"]])]
