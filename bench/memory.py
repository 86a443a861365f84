"""The Redis loads of `memory.sh`. Each leaves KEYS keys, fields or members of 16 bytes. Values have 16 bytes.

    memory.py NODE_OUTPUT KEYS KEYSPACE MIX
"""

import itertools
import random
import re
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

from resp import Redis

MEMBERS = 5000

redis = Redis.at(re.findall(r"Redis protocol at (.*:\d+)", Path(sys.argv[1]).read_text())[0])
keys, keyspace, mix = int(sys.argv[2]), sys.argv[3], sys.argv[4]
redis.ask("SELECT", keyspace)


def send(commands: Iterable[str], depth: int) -> None:
    rest = iter(commands)
    while pipeline := list(itertools.islice(rest, depth)):
        redis.run(*pipeline)


def sets(count: int, value_bytes: int = 16) -> Iterator[str]:
    return (f"SET key:{number:012} {'v' * value_bytes}" for number in range(count))


def beside_scores() -> Iterator[str]:
    for number, command in enumerate(sets(keys)):
        yield command
        if number % 4 == 0:
            yield f"ZADD board {random.randrange(MEMBERS)} player:{random.randrange(MEMBERS):012}"


if mix == "bulk":
    send(sets(keys), 1000)
elif mix == "pipeline":
    send(sets(keys), 32)
elif mix == "overwrites":
    send(itertools.chain(sets(keys, 40), sets(keys)), 32)
elif mix == "deletes":
    send(sets(2 * keys), 1000)
    send((f"DEL key:{number:012}" for number in range(0, 2 * keys, 2)), 1000)
elif mix == "scores":
    send(beside_scores(), 20)
elif mix == "fields":
    send((f"HSET hash key:{number:012} {'v' * 16}" for number in range(keys)), 32)
elif mix == "members":
    send((f"ZADD board {random.randrange(keys)} key:{number:012}" for number in range(keys)), 32)
else:
    sys.exit(f"there is no mix '{mix}'")
